// The faults, steps and invariants of a scenario that concern users' kinds: their types and their fields in the file.
import { child } from '../../schemas/findings.ts';
import { isPlainObject } from '../../schemas/json.ts';
import { type Fields, integer, oneOf, optional, percent, required } from '../../schemas/options.ts';
import { anyText } from '../../schemas/scalars.ts';
import { map, type Read } from '../../schemas/shape.ts';
import { duration, listOf, matching, positiveDuration, text } from './fields.ts';
import type { Check, StepOf } from './scenario.ts';

/** The release that a run starts with. */
export const FIRST_RELEASE = 'initial';

interface OnWork {
  /** Absent: all of the user's kinds. */
  readonly kind?: string;
  readonly percent: number;
  /** Absent: until the end of the fault phase. */
  readonly durationMs?: number;
}

/** `invocation` is the name of the logic. Absent: all promises. */
export type WorkFault =
  | StepOf<'invocation-delay', OnWork & { readonly invocation?: string; readonly delayMs: number }>
  /** With `after`, the work is done and its result is replaced by an error. */
  | StepOf<'invocation-failure', OnWork & { readonly invocation?: string; readonly when: 'before' | 'after' }>
  | StepOf<'step-crash', OnWork>;

export type KindStep =
  | StepOf<
      'publish',
      {
        readonly subject: string;
        readonly data: unknown;
        readonly headers?: Readonly<Record<string, string>>;
      }
    >
  /** `timeoutMs` applies to each host, and `intervalMs` is the time between two. */
  | StepOf<'deploy', { readonly release: string; readonly intervalMs: number; readonly timeoutMs: number }>;

export type WorkInvariant =
  | Check<'work-once'>
  | Check<
      'effect-count',
      { readonly effect: string; readonly min?: number; readonly max?: number; readonly by: 'key' | 'input' }
    >;

const onWork: Fields = {
  kind: optional(matching('a kind, such as Order', /^[A-Z][A-Za-z0-9]*$/)),
  percent: optional(percent, 100),
  durationMs: optional(positiveDuration),
};
const invocation = optional(text);

export const WORK_FAULT_FIELDS: Readonly<Record<WorkFault['type'], Fields>> = {
  'invocation-delay': { ...onWork, invocation, delayMs: optional(positiveDuration, '1s') },
  'invocation-failure': { ...onWork, invocation, when: optional(oneOf('before', 'after'), 'after') },
  'step-crash': onWork,
};

export const KIND_STEP_FIELDS: Readonly<Record<KindStep['type'], Fields>> = {
  publish: {
    subject: required(matching('a NATS subject without wildcards', /^[^\s.*>]+(\.[^\s.*>]+)*$/)),
    data: required((value) => value),
    headers: optional(map(anyText).read),
  },
  deploy: {
    release: required(text),
    intervalMs: optional(duration, '10s'),
    timeoutMs: optional(positiveDuration, '1m'),
  },
};

export const WORK_INVARIANT_FIELDS: Readonly<Record<WorkInvariant['type'], Fields>> = {
  'work-once': {},
  'effect-count': {
    effect: required(text),
    min: optional(integer(1)),
    max: optional(integer(0)),
    by: optional(oneOf('key', 'input'), 'key'),
  },
};

export const streams: Read<unknown> = (value, path, findings) => {
  if (!isPlainObject(value)) return findings.wrongType(path, value, 'must be subjects by stream name');
  const read = ([name, subjects]: [string, unknown]) => [
    name,
    listOf(text, 1)(subjects, child(path, name), findings),
  ];
  return Object.fromEntries(Object.entries(value).map(read));
};
