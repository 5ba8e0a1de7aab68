// Checks and decodes the events that the machine of a user's kind receives from senders.

import type { Mixed } from 'io-ts';
import type { AnyEventObject } from 'xstate';
import { isStandardSchema, parseOrThrow } from '../../../schemas/custom/standard-schema.ts';
import { plainJson, withValues } from '../../../schemas/custom/tagged-values.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { isOrdinary } from '../../../schemas/json.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import { isPresenceEvent } from '../../machines/index.ts';
import type { Options } from './user-options.ts';

type Decode = (value: unknown) => AnyEventObject;

/** Returns the function that validates an event from a client, an actor or a stream. It throws `BAD_REQUEST`. */
export function eventDecoderFor(options: Options): Decode {
  if (!options.spec && !options.events)
    return (json) => (isOrdinary(json) ? json : withValues(json)) as AnyEventObject;
  const decode = codecOf(options);
  return (json) => {
    // The decision refuses it unless Troupe has sent it.
    if (options.presence && isPresenceEvent(options, (json as AnyEventObject)?.type))
      return json as AnyEventObject;
    return decodeValues(json, decode);
  };
}

function decodeValues(json: unknown, decode: Decode): AnyEventObject {
  const given = withValues(json as AnyEventObject);
  try {
    return decode(given);
  } catch (error) {
    // A codec can describe the JSON of an event, such as a timestamp that it turns into a Date.
    const event = given === json ? undefined : orElse(undefined, () => decode(plainJson(given)));
    if (!event) throw error;
    return event;
  }
}

function codecOf({ kind, spec, events }: Options): Decode {
  const named = `${/^[AEIOU]/.test(kind) ? 'an' : 'a'} ${kind}`;
  const what = `an event for ${named}`;
  if (isStandardSchema(events)) return (value) => parseOrThrow(events, value, what) as AnyEventObject;
  if (events) return (value) => decodeOrThrow(events as Mixed, value, what);
  if (!spec || isStandardSchema(spec)) return (value) => value as AnyEventObject;
  // COMPAT(0.11.0): its manual has such a kind, which relies on clients being unable to send its effects' results.
  return () => {
    throw new TroupeError(
      'BAD_REQUEST',
      `${named} accepts only the verbs of the API: its kind has no \`events\``,
    );
  };
}
