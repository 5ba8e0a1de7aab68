// A change that was worked out from an object as it was is worked out anew when somebody else has changed it meanwhile.
import { hasCode } from '../../schemas/errors.ts';

const ATTEMPTS = 5;

/** `work` reads the object and writes it with the version it has read. Errors: `CONFLICT` when that never goes well. */
export async function again<T>(work: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt += 1) {
    try {
      return await work();
    } catch (error) {
      if (!hasCode(error, 'CONFLICT') || attempt === ATTEMPTS) throw error;
    }
  }
}
