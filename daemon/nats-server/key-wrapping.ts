// How nats-server encrypts the data key of a stream, consumer or message block: with XChaCha20-Poly1305, under an HMAC
// of the server's key. A key file holds the nonce, the encrypted data key and the tag.
import { createCipheriv, createDecipheriv, createHmac } from 'node:crypto';

const NONCE_BYTES = 24;
const TAG_BYTES = 16;
const CHACHA_CONSTANT = Buffer.from('expand 32-byte k');

/**
 * The key file for the server key `to`, or undefined if `from` does not decrypt it. `context` names the owner of the
 * data key. The nonce is kept, because it also encrypts a message block.
 */
export function rewrapKey(file: Buffer, context: string, from: string, to: string): Buffer | undefined {
  if (file.length <= NONCE_BYTES + TAG_BYTES) return undefined;
  const nonce = file.subarray(0, NONCE_BYTES);
  const iv = Buffer.concat([Buffer.alloc(4), nonce.subarray(16)]);
  const keyFor = (serverKey: string) =>
    hChaCha20(createHmac('sha256', serverKey).update(context).digest(), nonce.subarray(0, 16));
  const options = { authTagLength: TAG_BYTES };
  const decipher = createDecipheriv('chacha20-poly1305', keyFor(from), iv, options);
  decipher.setAuthTag(file.subarray(-TAG_BYTES));
  const dataKey = decipher.update(file.subarray(NONCE_BYTES, -TAG_BYTES));
  try {
    decipher.final();
  } catch {
    return undefined;
  }
  const cipher = createCipheriv('chacha20-poly1305', keyFor(to), iv, options);
  return Buffer.concat([nonce, cipher.update(dataKey), cipher.final(), cipher.getAuthTag()]);
}

/** Node.js lacks this step of XChaCha20. It is the first and last row of a ChaCha20 block, minus the block's input. */
function hChaCha20(key: Buffer, nonce: Buffer): Buffer {
  const block = createCipheriv('chacha20', key, nonce).update(Buffer.alloc(64));
  const rows = Buffer.concat([block.subarray(0, 16), block.subarray(48)]);
  const input = Buffer.concat([CHACHA_CONSTANT, nonce]);
  for (let at = 0; at < rows.length; at += 4)
    rows.writeUInt32LE((rows.readUInt32LE(at) - input.readUInt32LE(at)) >>> 0, at);
  return rows;
}
