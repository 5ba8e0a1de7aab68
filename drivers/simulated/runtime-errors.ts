// Errors of the simulated runtime, with the same structure as those of a real runtime.

import type { RuntimeErrorDetails, RuntimeErrorKind } from '../../actors/node/ports/runtime.ts';
import { TroupeError } from '../../schemas/errors.ts';

const GRPC_CODE: Record<RuntimeErrorKind, number> = {
  notFound: 5,
  alreadyExists: 2,
  unavailable: 14,
  imageNotFound: 5,
  invalidImageName: 2,
  startError: 2,
  timeout: 4,
  diskFull: 2,
  other: 2,
};

/** Creates a runtime error of this kind. Fault hooks use it too. */
export function simulatedError(kind: RuntimeErrorKind, call: string, text: string, id?: string): TroupeError {
  const details: RuntimeErrorDetails = {
    grpcCode: GRPC_CODE[kind],
    kind,
    call,
    ...(id === undefined ? {} : { id }),
  };
  return new TroupeError('RUNTIME', text, { details: { ...details } });
}
