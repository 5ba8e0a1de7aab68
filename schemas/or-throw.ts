// Unwraps the Either results of decoding. Code outside `schemas/` gets a value or a thrown TroupeError.
import { type Either, isLeft } from 'fp-ts/lib/Either.js';
import type * as t from 'io-ts';
import { TroupeError } from './errors.ts';

/** Returns the right value, or throws the left. */
export function orThrow<Value>(outcome: Either<TroupeError, Value>): Value {
  if (isLeft(outcome)) throw outcome.left;
  return outcome.right;
}

/** Decodes a message between actors. Throws `BAD_REQUEST`, with `what` in the message. */
export function decodeOrThrow<Value>(codec: t.Decoder<unknown, Value>, value: unknown, what: string): Value {
  const outcome = codec.decode(value);
  if (!isLeft(outcome)) return outcome.right;
  const paths = new Set(
    outcome.left.map(({ context }) =>
      context
        .map(({ key }) => key)
        .filter(Boolean)
        .join('.'),
    ),
  );
  throw new TroupeError(
    'BAD_REQUEST',
    `cannot decode ${what}: ${[...paths].slice(0, 5).join(', ') || 'its type'}`,
  );
}
