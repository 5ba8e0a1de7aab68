// The keys of NATS users in Node's own cryptography. The client's is written in JavaScript and holds a process up for
// 30 ms at each connection, a hundred times as long.
import { createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';

const BASE32 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567';
/** What stands before the 32 bytes of a private Ed25519 key in the form that Node reads (RFC 8410). */
const PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex');

/** The private key that a seed, `SU…`, stands for. Throws for what is none. */
export function privateKeyOf(seed: string): KeyObject {
  const secret = bytesOf(seed).subarray(2, 34);
  return createPrivateKey({ key: Buffer.concat([PKCS8, secret]), format: 'der', type: 'pkcs8' });
}

/** Whether the public key, `U…`, is the other half of the private one. */
export function isPair(key: KeyObject, publicKey: string): boolean {
  const own = createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32);
  return own.equals(bytesOf(publicKey).subarray(1, 33));
}

/** What the server wants for the text that it drew: the signature in base 64. */
export function signedText(key: KeyObject, text: string): string {
  return sign(null, Buffer.from(text), key).toString('base64');
}

function bytesOf(text: string): Buffer {
  const bytes: number[] = [];
  let bits = 0;
  let count = 0;
  for (const letter of text) {
    const value = BASE32.indexOf(letter);
    if (value < 0) throw new Error('it is not valid base32');
    bits = (bits << 5) | value;
    count += 5;
    if (count < 8) continue;
    count -= 8;
    bytes.push((bits >> count) & 0xff);
    bits &= (1 << count) - 1;
  }
  return Buffer.from(bytes);
}
