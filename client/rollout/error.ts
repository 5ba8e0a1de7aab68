// The error of a rollout that has failed, or of an operation that the workload's state does not allow.
import { TroupeError } from '../../schemas/errors.ts';

export class RolloutError extends TroupeError {
  constructor(message: string) {
    super('INVALID', message);
  }
}
