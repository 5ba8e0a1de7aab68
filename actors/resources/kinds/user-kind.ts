// Translates the options of a user's kind into those of a built-in kind.

import type { Mixed } from 'io-ts';
import type { AnyEventObject } from 'xstate';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { isStandardSchema, parseOrThrow } from '../../../schemas/custom/standard-schema.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { findKind, type Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeOrThrow, orThrow } from '../../../schemas/or-throw.ts';
import { selectorOf } from '../../../schemas/selector.ts';
import {
  checkedSubscriptions,
  copyStatus,
  DELETE_SELF,
  lifecycleOf,
  type PerformEffect,
  prepareMachine,
  releaseDigest,
  resultOf,
} from '../../machines/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import { type ReferenceWatch, type SelectorWatch, schemaOf } from '../definition/watch.ts';
import { scalePathsOf, userAdmission, userSubresources } from './user-admission.ts';
import { OPTIONS, type Options, type RelatedKind, type UserObject } from './user-options.ts';
import { crdFor, isCodec, schemaFor } from './user-schema.ts';
import { observeRelated, type UserScope, userScope } from './user-scope.ts';

type Own = UserObject<Options['spec'], Options['machine']>;
type UserEffect = (params: unknown, scope: UserScope<KubeObject>) => Promise<AnyEventObject | undefined>;

/** Errors: `INVALID`. */
export function fromUserOptions(options: Options) {
  const { kind, spec, events, status, upgrades, limits } = options;
  const refuse = (text: string) => new TroupeError('INVALID', `${kind ?? 'defineKind'}: ${text}`);
  const unknown = Object.keys(options).find((name) => !OPTIONS.includes(name as keyof Options));
  if (unknown) throw refuse(`unknown option "${unknown}"; the options are ${OPTIONS.join(', ')}`);
  if (typeof kind !== 'string') throw refuse('kind is required');
  if (![spec, events].every((codec) => codec === undefined || isCodec(codec)))
    throw refuse('spec and events must be io-ts codecs or Standard Schemas');
  const resolve = (related: RelatedKind): Kind => {
    const found = typeof related === 'string' ? findKind(related) : schemaOf(related);
    if (!found) throw refuse(`"${related}" is no built-in kind; for a kind of your own, pass its definition`);
    return found;
  };
  const owns = (options.owns ?? []).map(resolve);
  const watches = (options.watches ?? []).map((watch): SelectorWatch | ReferenceWatch => {
    if ('references' in watch) return { ...watch, kind: resolve(watch.kind) } as ReferenceWatch;
    if (!watch.selector) throw refuse('a watch needs `references` or `selector`');
    return {
      kind: resolve(watch.kind),
      selector: (object) => orThrow(selectorOf(watch.selector(object as Own))),
    };
  });
  const effects = Object.entries((options.effects ?? {}) as Record<string, UserEffect>).map(
    ([name, run]) => [name, wrapUserEffect(name, run, owns)] as const,
  );
  const crd = crdFor(options, scalePathsOf(options.scale, refuse));
  const prepared = prepareMachine(
    kind,
    options.machine,
    effects.map(([name]) => name),
    spec,
  );
  const lifecycle = lifecycleOf(options as Parameters<typeof lifecycleOf>[0], refuse);
  return {
    schema: schemaFor(options, crd),
    ...prepared,
    release: releaseDigest(options.machine, prepared.stepper!.charts, [upgrades?.length, lifecycle, status]),
    isPlain: !spec,
    decodeEvent: eventDecoderFor(options),
    initialSpec: initialSpecFor(options, refuse),
    lifecycle,
    // The commit has stored the deletion as a timer, so nothing is left to do.
    effects: { [DELETE_SELF]: async () => undefined, ...Object.fromEntries(effects) },
    status: statusFor(options),
    subscribes: checkedSubscriptions(options.subscribes, refuse),
    replies: checkedReplies(options.replies, refuse),
    observe: owns.length + watches.length > 0 ? observeRelated(owns, watches) : undefined,
    owns,
    watches,
    admission: userAdmission(options.admission, refuse),
    subresources: userSubresources(options.subresources, refuse),
    upgrades,
    limits,
    crd,
    isHosted: true,
  };
}

function statusFor({ spec, status }: Options): ActorDefinition['status'] {
  return ({ value, context, object, machine }) => {
    const result = resultOf(machine);
    if (status)
      return copyStatus(status({ id: idOf(object), value, context, object: object as Own, ...result }));
    return spec ? { phase: value, ...result } : { phase: value, context, ...result };
  };
}

function initialSpecFor(
  { spec, events, createOnMessage = !spec }: Options,
  refuse: (text: string) => Error,
): ActorDefinition['initialSpec'] {
  if (createOnMessage === false) return undefined;
  if (spec && !events && !isStandardSchema(spec)) throw refuse('createOnMessage needs `events`');
  if (createOnMessage === true) return () => ({});
  if (typeof createOnMessage !== 'function') throw refuse('createOnMessage must be a boolean or a function');
  return ({ name }) => createOnMessage({ id: idOf({ metadata: { name } }) });
}

/** Wraps a user's effect. A failure also records an Event, so that `describe` shows why the actor is stuck. */
function wrapUserEffect(name: string, run: UserEffect, owns: readonly Kind[]): PerformEffect {
  return async (params, scope) => {
    try {
      const result = await run(params, userScope(scope, owns));
      if (result === undefined || typeof result?.type === 'string') return result;
      throw new TypeError('an effect must return an event with a type, or nothing');
    } catch (error) {
      if (scope.signal.aborted) throw error;
      scope.recordEvent({
        type: 'Warning',
        reason: 'EffectFailed',
        message: `${name}: ${(error as Error)?.message ?? error}`,
      });
      throw error;
    }
  };
}

/** Checks the `replies` option of a kind. */
function checkedReplies(replies: unknown, refuse: (text: string) => Error): ActorDefinition['replies'] {
  if (replies === undefined) return undefined;
  const isValid =
    typeof replies === 'object' && Object.values(replies ?? [0]).every((one) => typeof one === 'function');
  if (!isValid) throw refuse('replies must have a function for each event type');
  return replies as ActorDefinition['replies'];
}

/** Returns the function that validates an event from a client or another actor. It throws `BAD_REQUEST`. */
function eventDecoderFor({ kind, spec, events }: Options): (value: unknown) => AnyEventObject {
  const named = `${/^[AEIOU]/.test(kind) ? 'an' : 'a'} ${kind}`;
  const what = `an event for ${named}`;
  if (isStandardSchema(events)) return (value) => parseOrThrow(events, value, what) as AnyEventObject;
  if (events) return (value) => decodeOrThrow(events as Mixed, value, what);
  if (!spec || isStandardSchema(spec)) return (value) => value as AnyEventObject;
  // COMPAT(0.2.0): such a kind relies on clients being unable to send it the results of its effects.
  return () => {
    throw new TroupeError(
      'BAD_REQUEST',
      `${named} accepts only the verbs of the API: its kind has no \`events\``,
    );
  };
}
