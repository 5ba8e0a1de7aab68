// SHA-256, for code that may not import Node's crypto module. It is synchronous and deterministic.
import crypto from 'node:crypto';

export function sha256(text: string): string {
  // `hash` is several times as fast for a short text. Node.js has it since 20.12.
  return crypto.hash?.('sha256', text) ?? crypto.createHash('sha256').update(text).digest('hex');
}
