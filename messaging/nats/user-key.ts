// Handles NATS user keys with Node's crypto. The NATS client's JavaScript implementation blocks the process for 30 ms
// on each connection, which is a hundred times longer.
import { createPrivateKey, createPublicKey, type KeyObject, sign } from 'node:crypto';

const BASE32 = 'ABCDEFGHIJKLMNOPQRSTUVWXYZ234567';
/** The PKCS #8 prefix before the 32 bytes of an Ed25519 private key (RFC 8410). */
const PKCS8 = Buffer.from('302e020100300506032b657004220420', 'hex');

/** Decodes a seed (`SU…`) into a private key. Throws if the seed is invalid. */
export function privateKeyOf(seed: string): KeyObject {
  const secret = decodeBase32(seed).subarray(2, 34);
  return createPrivateKey({ key: Buffer.concat([PKCS8, secret]), format: 'der', type: 'pkcs8' });
}

/** Whether the public key (`U…`) belongs to the private key. */
export function isKeyPair(key: KeyObject, publicKey: string): boolean {
  const own = createPublicKey(key).export({ format: 'der', type: 'spki' }).subarray(-32);
  return own.equals(decodeBase32(publicKey).subarray(1, 33));
}

/** Signs the server's nonce, and returns the signature in base64. */
export function signNonce(key: KeyObject, text: string): string {
  return sign(null, Buffer.from(text), key).toString('base64');
}

function decodeBase32(text: string): Buffer {
  const bytes: number[] = [];
  let bits = 0;
  let count = 0;
  for (const character of text) {
    const value = BASE32.indexOf(character);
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
