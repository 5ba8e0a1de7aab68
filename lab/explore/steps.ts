// The steps that make up a run, and their form in a replay line. Any selection of steps is a valid run, so that a
// failure can be shrunk. Times are relative to what the actors do, for the same reason.
import { deflateRawSync, inflateRawSync } from 'node:zlib';
import { orElse } from '../../schemas/errors.ts';
import { refuse } from '../../schemas/options.ts';
import type { ExploreFault, SampleEvent } from './options.ts';

/** `outage` is a lost result after which the other system stays down. */
export type Choice = Exclude<ExploreFault, 'rollback'> | 'outage' | 'sometimes';

export const faultOf = (choice: Choice): Exclude<Choice, 'outage'> =>
  choice === 'outage' ? 'lost-result' : choice;

export type CreateStep = {
  readonly type: 'create';
  readonly kind: string;
  readonly id: string;
  readonly spec: object;
  /** Set if the only reason for it is that the machine starts by itself. */
  readonly isGuess?: true;
};

export type SendStep = {
  readonly type: 'send';
  readonly kind: string;
  readonly id: string;
  /** In its stored form, which is JSON. */
  readonly event: SampleEvent;
  /** Default: the first of the application's callers, if it has any. */
  readonly caller?: string;
  /** Where its fields come from, unless it is a user's sample. */
  readonly fields?: 'schema' | 'none';
};

/** Makes the choice at a later moment with this subject, after `skip` others. */
export type ChoiceStep = {
  readonly type: 'choice';
  readonly subject: string;
  readonly choice: Choice;
  readonly skip: number;
};

export type Step =
  | SendStep
  | ChoiceStep
  | CreateStep
  | { readonly type: 'wait'; readonly ms: number }
  /** Waits until `earlyMs` before the next timer. */
  | { readonly type: 'timer'; readonly earlyMs: number }
  /** `earlier` is always first, and starts the run with the earlier release. `replace` is a deploy with no handover. */
  | { readonly type: 'earlier' | 'settle' | 'crash' | 'deploy' | 'replace' | 'rollback' };

export interface Replay {
  /** The names of the kinds. */
  readonly kinds: string;
  readonly steps: readonly Step[];
  /** The identity of the finding, if the run has several. */
  readonly target?: string;
}

const VERSION = 'r1';
const MAX_BYTES = 16 * 2 ** 20;
/** Shortens the line. It is part of the format. */
const dictionary = Buffer.from(
  '"earlier"deploy"rollback"sometimes"failure"lost-result"delay"create","spec":{"type":"wait","ms":' +
    '{"type":"timer","earlyMs":,"fields":"schema"},"fields":"none"},{"type":"settle"},{"type":"choice","subject":"' +
    '","choice":"crash","skip":0},"input":{"kinds":"","steps":[{"type":"send","kind":"","id":"a","event":{"type":"',
);

export function encodeReplay(replay: Replay): string {
  return VERSION + deflateRawSync(JSON.stringify(replay), { dictionary }).toString('base64url');
}

/** Errors: `BAD_REQUEST`, which names `source`. */
export function decodeReplay(line: string, source: string): Replay {
  const bytes = Buffer.from(line.slice(VERSION.length), 'base64url');
  const replay: Replay | undefined = orElse(undefined, () =>
    JSON.parse(String(inflateRawSync(bytes, { dictionary, maxOutputLength: MAX_BYTES }))),
  );
  if (line.startsWith(VERSION) && Array.isArray(replay?.steps)) return replay;
  return refuse(source, 'must be the whole value that a failure of explore has printed');
}
