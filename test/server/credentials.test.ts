import { createPrivateKey, X509Certificate } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import test from 'ava';
import { ConfigError } from '../../configs/problem.js';
import { CurrentCredentials, certificateWarning, readCredentials } from '../../server/common/credentials.js';
import { type Certificates, certificates } from '../support/certificates.js';
import { longTest } from '../support/size.js';

const NO_TLS = { certFile: '', keyFile: '', caFile: '', clientCaFile: '' };
const DAY_MS = 24 * 60 * 60 * 1000;
const NO_AUTH = { clients: [], peerSecret: '', open: false };

longTest('invalid or missing certificates and keys are reported with their setting', async (t) => {
  const { certFile, keyFile, caFile } = await certificates(t);
  const other = await certificates(t);
  const folder = mkdtempSync(path.join(tmpdir(), 'quorumkv-pem-'));
  t.teardown(() => rmSync(folder, { recursive: true, force: true }));
  const junk = path.join(folder, 'junk.pem');
  writeFileSync(junk, 'junk');
  const source = 'F';
  const good = { ...NO_TLS, certFile, keyFile, caFile };
  t.is(readCredentials({ source, auth: NO_AUTH, tls: good }).tls?.ca?.length !== 0, true);
  for (const [key, tls] of [
    ['certFile', { ...good, certFile: path.join(folder, 'none.pem') }],
    ['keyFile', { ...good, keyFile: path.join(folder, 'none.pem') }],
    ['certFile', { ...good, keyFile: other.keyFile }],
    ['certFile', { ...good, certFile: junk }],
    ['caFile', { ...good, caFile: junk, clientCaFile: '' }],
  ] as const) {
    const error = t.throws(() => readCredentials({ source, auth: NO_AUTH, tls }), {
      instanceOf: ConfigError,
    });
    t.is(error.problems.length, 1);
    t.true(error.problems[0]?.startsWith(`F: tls.${key}: `), error.message);
  }
});

test('an unusable certificate or key is reported with its cause', async (t) => {
  const { ca, certFile, keyFile, issue } = await certificates(t);
  const { cert, key } = await issue('node');
  const encrypt = (type: 'pkcs8' | 'sec1') =>
    createPrivateKey(key).export({ type, format: 'pem', cipher: 'aes-256-cbc', passphrase: 'secret' });
  const read = (certText: string, keyText: string | Buffer) => {
    writeFileSync(certFile, certText);
    writeFileSync(keyFile, keyText);
    return readCredentials({ source: 'F', auth: NO_AUTH, tls: { ...NO_TLS, certFile, keyFile } });
  };
  for (const [certText, keyText, message] of [
    [cert, encrypt('pkcs8'), /tls\.keyFile: .* is encrypted with a passphrase/],
    [cert, encrypt('sec1'), /tls\.keyFile: .* is encrypted with a passphrase/],
    [`${ca}\n${cert}`, key, /tls\.certFile: .* wrong order: .* is number 2; put it first/],
    [ca, key, /issued for a different key/],
    [key, cert, /contains no private key.*swapped/],
    [key, key, /contains no certificate/],
    [cert.slice(0, 200), key, /ends in the middle of a certificate/],
    [cert, key.slice(0, 100), /damaged or unsupported key/],
  ] as const)
    t.throws(() => read(certText, keyText), { instanceOf: ConfigError, message });
  const combined = [key, cert, ca].join('\n');
  t.notThrows(() => read(combined, combined));
});

test('certificates and keys in UTF-16, and certificates in DER, are read as PEM', async (t) => {
  const { certFile, keyFile, caFile } = await certificates(t);
  const files = { ...NO_TLS, certFile, keyFile, caFile };
  const read = () => readCredentials({ source: 'F', auth: NO_AUTH, tls: files }).tls!;
  const { cert, key, ca } = read();
  for (const file of [certFile, keyFile, caFile])
    writeFileSync(file, `\ufeff${readFileSync(file, 'utf8')}`, 'utf16le');
  t.deepEqual(read(), { cert, key, ca, clientCa: undefined });

  for (const [file, pem] of [
    [certFile, cert],
    [caFile, ca!],
  ] as const)
    writeFileSync(file, new X509Certificate(pem).raw);
  const converted = read();
  for (const [pem, original] of [
    [converted.cert, cert],
    [converted.ca!, ca!],
  ] as const) {
    t.regex(pem.toString(), /^-----BEGIN CERTIFICATE-----\n/);
    t.deepEqual(new X509Certificate(pem).raw, new X509Certificate(original).raw);
  }
});

test('an expired certificate, or one not yet valid, is reported', async (t) => {
  const { certFile, keyFile } = await certificates(t);
  const credentials = readCredentials({ source: 'F', auth: NO_AUTH, tls: { ...NO_TLS, certFile, keyFile } });
  const endMs = Date.parse(new X509Certificate(readFileSync(certFile)).validTo);
  const warningAt = (nowMs: number): string => certificateWarning(credentials, nowMs) ?? 'none';
  t.is(warningAt(endMs - 31 * DAY_MS), 'none');
  t.regex(warningAt(endMs - 2.5 * DAY_MS), /^the certificate in tls\.certFile expires on .*, in 2 days; /);
  t.regex(warningAt(endMs + 1000), /^the certificate in tls\.certFile expired on /);
  t.regex(warningAt(0), / is not valid before .*, and this machine's clock shows 1970-.*; correct the clock/);
});

test('an expired CA is reported as well', async (t) => {
  const { certFile, keyFile, caFile } = await certificates(t);
  const tls = readCredentials({
    source: 'F',
    auth: NO_AUTH,
    tls: { ...NO_TLS, certFile, keyFile, caFile },
  }).tls!;
  const endMs = Date.parse(new X509Certificate(tls.ca!).validTo);
  const own = { ...tls, cert: Buffer.alloc(0) };
  t.regex(
    certificateWarning({ tls: own, peerSecret: undefined }, endMs + 1)!,
    /^the certificate in tls\.caFile expired/,
  );
});

longTest('of several CAs in a file, the one is reported on which trust depends', async (t) => {
  const old = await certificates(t, { caDays: 3 });
  const next = await certificates(t);
  const belowOld = await certificates(t, { parent: old });
  const short = await certificates(t, { parent: next, caDays: 3 });
  const long = await certificates(t, { parent: next });
  const join = (all: readonly Certificates[]): string => all.map(({ ca }) => `\n${ca}`).join('');
  const isReported = (file: 'ca' | 'clientCa', cas: Certificates[], issuer = next, chain = ''): boolean => {
    const cert = Buffer.from(readFileSync(issuer.certFile, 'utf8') + chain);
    const tls = { cert, key: Buffer.alloc(0), ca: undefined, [file]: Buffer.from(join(cas)) };
    const warning = certificateWarning({ tls, peerSecret: undefined }, Date.now());
    return warning?.includes(`tls.${file}File expires`) ?? false;
  };
  for (const file of ['ca', 'clientCa'] as const) {
    t.true(isReported(file, [old]), `${file}: the only one`);
    t.false(isReported(file, [old, next]), `${file}: beside its successor`);
    t.true(isReported(file, [short], short), `${file}: an intermediate without its root`);
    t.true(isReported(file, [short, next], short), `${file}: an intermediate before its root`);
    t.true(isReported(file, [belowOld, old], belowOld), `${file}: a root before its intermediate`);
    t.false(isReported(file, [short, long, next], long), `${file}: an intermediate beside its successor`);
  }
  t.true(isReported('ca', [old, next], old), 'the node still has a certificate of the old one');
  t.true(isReported('ca', [old, next], belowOld, join([belowOld])), 'or of its intermediate');
});

test('a replaced secret stays valid beside the new one', (t) => {
  const credentials = new CurrentCredentials({ tls: undefined, peerSecret: 'old' });
  t.is(credentials.previous, undefined);
  credentials.replace({ tls: undefined, peerSecret: 'old' });
  t.is(credentials.previous, undefined, 'nothing was replaced');
  credentials.replace({ tls: undefined, peerSecret: 'new' });
  t.is(credentials.peerSecret, 'new');
  t.is(credentials.previous?.peerSecret, 'old');
});

test('without settings there are no credentials', (t) => {
  const none = readCredentials({ source: 'F', auth: NO_AUTH, tls: NO_TLS });
  t.deepEqual(none, { tls: undefined, peerSecret: undefined, isOpen: false });
});
