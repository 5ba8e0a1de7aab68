// SHA-256, for code that may not import Node's crypto module. It is synchronous and deterministic.
import { createHash } from 'node:crypto';

export function sha256(text: string): string {
  return createHash('sha256').update(text).digest('hex');
}
