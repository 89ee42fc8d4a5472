import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { decodeText } from './text.js';

const BEGIN = '-----BEGIN ';

/**
 * Reads certificates or a key as PEM, which TLS needs. Also accepts what Windows saves: PEM in
 * UTF-16, and certificates in DER.
 *
 * @throws Error
 */
export function readPem(file: string): Buffer {
  const bytes = readFileSync(file);
  if (bytes.includes(BEGIN)) return bytes;
  const text = decodeText(bytes);
  if (text.ok && text.value.includes(BEGIN)) return Buffer.from(text.value);
  try {
    return Buffer.from(new X509Certificate(bytes).toString());
  } catch (error) {
    throw new Error(`${file} holds no certificate or key in PEM; openssl converts other formats`, {
      cause: error,
    });
  }
}

/**
 * Reads CA certificates. Refuses a file without any, which TLS would silently ignore.
 *
 * @throws Error
 */
export function readCaCertificates(file: string): Buffer {
  const pem = readPem(file);
  try {
    new X509Certificate(pem);
  } catch (error) {
    throw new Error(`${file} holds no certificate in PEM`, { cause: error });
  }
  return pem;
}
