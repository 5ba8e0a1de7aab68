// Retries a read-modify-write operation when another writer has changed the object in the meantime.
import { hasCode } from '../schemas/errors.ts';

const MAX_ATTEMPTS = 5;

/**
 * `work` reads the object and writes it with the version that it read. Errors: `CONFLICT` if every attempt conflicts.
 */
export async function retryOnConflict<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (!hasCode(error, 'CONFLICT') || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
