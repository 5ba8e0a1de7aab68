// Handles NKeys with Node's crypto. The NATS client's JavaScript implementation blocks the process for 30 ms on each
// connection or signature, which is a hundred times longer.
import { createPrivateKey, createPublicKey, hkdfSync, type KeyObject, sign, verify } from 'node:crypto';
import type { KeyPair } from '@nats-io/jwt';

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
  return publicBytes(key).equals(decodeBase32(publicKey).subarray(1, 33));
}

/** Replaces the slow methods of an operator's, account's or user's key pair. */
export function withNativeCrypto(pair: KeyPair): KeyPair {
  const seed = Buffer.from(pair.getSeed()).toString();
  const key = privateKeyOf(seed);
  const secret = decodeBase32(seed).subarray(2, 34);
  return Object.assign(pair, {
    getPublicKey: () => encodeKey([typeBits(seed[1]!)], publicBytes(key)),
    getPrivateKey: () => Buffer.from(encodeKey([typeBits('P')], Buffer.concat([secret, publicBytes(key)]))),
    sign: (input: Uint8Array) => sign(null, input, key),
  });
}

function publicBytes(key: KeyObject): Buffer {
  return Buffer.from(createPublicKey(key).export({ format: 'jwk' }).x!, 'base64url');
}

/** The seed of an account (`A`) or a user (`U`), which everyone with the same secret and purpose derives. */
export function derivedSeed(type: 'A' | 'U', secret: string, purpose: string): string {
  const prefix = [typeBits('S') | (typeBits(type) >> 5), (typeBits(type) & 31) << 3];
  return encodeKey(prefix, Buffer.from(hkdfSync('sha256', secret, 'nkey', purpose, 32)));
}

const typeBits = (type: string) => BASE32.indexOf(type) << 3;

/** An NKey is its type, its bytes and their CRC-16 (XMODEM, low byte first), in base32. */
function encodeKey(prefix: readonly number[], key: Buffer): string {
  const bytes = [...prefix, ...key];
  let crc = 0;
  for (const byte of bytes) {
    crc ^= byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = ((crc << 1) ^ (crc & 0x8000 ? 0x1021 : 0)) & 0xffff;
  }
  const bits = [...bytes, crc & 0xff, crc >> 8].map((byte) => byte.toString(2).padStart(8, '0')).join('');
  return bits.replace(/.{1,5}/g, (group) => BASE32[Number.parseInt(group.padEnd(5, '0'), 2)]!);
}

/** Signs the server's nonce, and returns the signature in base64. */
export function signNonce(key: KeyObject, text: string): string {
  return sign(null, Buffer.from(text), key).toString('base64');
}

/** Whether the owner of the public key signed the text. Throws if the key is invalid. */
export function isSignature(signature: Uint8Array, text: string, publicKey: string): boolean {
  const x = decodeBase32(publicKey).subarray(1, 33).toString('base64url');
  const key = createPublicKey({ key: { kty: 'OKP', crv: 'Ed25519', x }, format: 'jwk' });
  return verify(null, Buffer.from(text), key, signature);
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
