// Unguessable tokens for reply subjects. Nodes must be able to reply to any requester, so they may publish to every
// inbox whose name they know. One name must therefore not reveal the next, as it does with the NATS client's own
// inboxes.
import { randomFillSync } from 'node:crypto';

const TOKEN_BYTES = 15;
const pool = Buffer.alloc(512 * TOKEN_BYTES);
let used = pool.length;

/**
 * Returns 120 random bits as 20 characters. The bytes are generated in batches, because every request needs a token.
 */
export function secretToken(): string {
  if (used === pool.length) {
    randomFillSync(pool);
    used = 0;
  }
  used += TOKEN_BYTES;
  return pool.toString('base64url', used - TOKEN_BYTES, used);
}
