/** Certificates for test clusters on this machine, created for each run. */

import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { connect as connectPlain, isIP } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { Duplex, PassThrough } from 'node:stream';
import { connect } from 'node:tls';
import { generate } from 'selfsigned';
import { LOOPBACK_HOST } from '../../scripts/launcher/loopback.js';
import type { Scope } from './shared-fixture.js';

export interface Certificates {
  readonly ca: string;
  readonly caKey: string;
  readonly caFile: string;
  readonly certFile: string;
  readonly keyFile: string;
  /** Writes a new certificate of the same authority to `certFile` and `keyFile`, and returns it. */
  readonly renew: () => Promise<string>;
  /** Issues another certificate of the same authority, with these common names. */
  readonly issue: (...names: string[]) => Promise<{ readonly cert: string; readonly key: string }>;
}

export interface CertificateOptions {
  readonly days?: number;
  /** The time from the start of each certificate to its end; by default at least a year. */
  readonly lifetimeDays?: number;
  /** How long the authority lasts. */
  readonly caDays?: number;
  /** The authority that signs this one, which is then an intermediate. */
  readonly parent?: Certificates;
  /** Names and IP addresses. */
  readonly hosts?: readonly string[];
  readonly clientAuth?: boolean;
}

const DAY_MS = 24 * 60 * 60 * 1000;
const KEYS = { keyType: 'ec', algorithm: 'sha256' } as const;

/**
 * Creates an authority and a certificate, by default for `LOOPBACK_HOST`; the files are removed
 * after the test.
 */
export async function certificates(t: Scope, options: CertificateOptions = {}): Promise<Certificates> {
  const { parent, caDays = 365 } = options;
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-tls-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const authority = await generate([{ name: 'commonName', value: parent ? 'intermediate' : 'authority' }], {
    ...KEYS,
    ...chooseDates(caDays, options.lifetimeDays),
    ...(parent && { ca: { cert: parent.ca, key: parent.caKey } }),
    extensions: [
      { name: 'basicConstraints', cA: true, critical: true },
      { name: 'keyUsage', keyCertSign: true, cRLSign: true, critical: true },
    ],
  });
  const write = (name: string, text: string): void => writeFileSync(path.join(folder, `${name}.pem`), text);
  const issue = async (...names: string[]): Promise<{ cert: string; key: string }> => {
    const ca = { key: authority.private, cert: authority.cert };
    const { cert, private: key } = await certificateFor(names, ca, options);
    return { cert, key };
  };
  const renew = async (): Promise<string> => {
    const { cert, key } = await issue('node');
    write('cert', cert);
    write('key', key);
    return cert;
  };
  write('ca', authority.cert);
  await renew();
  return {
    ca: authority.cert,
    caKey: authority.private,
    caFile: path.join(folder, 'ca.pem'),
    certFile: path.join(folder, 'cert.pem'),
    keyFile: path.join(folder, 'key.pem'),
    renew,
    issue,
  };
}

function chooseDates(daysLeft: number, lifetimeDays = Math.max(daysLeft, 365)) {
  const endMs = Date.now() + daysLeft * DAY_MS;
  return { notBeforeDate: new Date(endMs - lifetimeDays * DAY_MS), notAfterDate: new Date(endMs) };
}

function certificateFor(
  names: readonly string[],
  ca: { readonly key: string; readonly cert: string },
  { days = 365, lifetimeDays, hosts = [LOOPBACK_HOST], clientAuth = true }: CertificateOptions,
): ReturnType<typeof generate> {
  const subject = names.map((value) => ({ name: 'commonName', value }));
  const altNames = hosts.map((host) =>
    isIP(host) === 0 ? ({ type: 2, value: host } as const) : ({ type: 7, ip: host } as const),
  );
  return generate(subject, {
    ...KEYS,
    ca,
    ...chooseDates(days, lifetimeDays),
    extensions: [
      { name: 'basicConstraints', cA: false },
      { name: 'keyUsage', digitalSignature: true },
      { name: 'extKeyUsage', serverAuth: true, clientAuth },
      { name: 'subjectAltName', altNames },
    ],
  });
}

const HANDSHAKE_RECORD = 22;
const CERTIFICATE_REQUEST = 13;
const SERVER_HELLO_DONE = 14;

/**
 * Whether the server at `host:port` requests a client certificate: with TLS 1.2 the request is not
 * encrypted (RFC 5246 §7.4.4).
 */
export async function asksForCertificate(address: string): Promise<boolean> {
  const { hostname, port } = new URL(`https://${address}`);
  const plain = connectPlain(Number(port), hostname);
  const pieces: Buffer[] = [];
  const seen = new PassThrough().on('data', (piece: Buffer) => pieces.push(piece));
  const wire = Duplex.from({ readable: plain.pipe(seen), writable: plain });
  const socket = connect({ socket: wire, rejectUnauthorized: false, maxVersion: 'TLSv1.2' });
  await new Promise((resolve, reject) => socket.on('secureConnect', resolve).on('error', reject));
  socket.destroy();
  plain.destroy();
  const sent = Buffer.concat(pieces);
  const messages: Buffer[] = [];
  for (let at = 0; sent[at] === HANDSHAKE_RECORD; at += 5 + sent.readUInt16BE(at + 3))
    messages.push(sent.subarray(at + 5, at + 5 + sent.readUInt16BE(at + 3)));
  const handshake = Buffer.concat(messages);
  for (let at = 0; handshake[at] !== SERVER_HELLO_DONE; at += 4 + handshake.readUIntBE(at + 1, 3))
    if (handshake[at] === CERTIFICATE_REQUEST) return true;
  return false;
}
