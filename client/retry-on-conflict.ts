// Retries a read-modify-write operation when another writer has changed the object in the meantime.
import { updateWithRetry } from '../messaging/retry.ts';

const MAX_ATTEMPTS = 5;

/**
 * `work` reads the object and writes it with the version that it read. Errors: `CONFLICT` if every attempt conflicts.
 */
export function retryOnConflict<T>(work: () => Promise<T>): Promise<T> {
  return updateWithRetry({ maxAttempts: MAX_ATTEMPTS, conflicts: ['CONFLICT'] }, work);
}
