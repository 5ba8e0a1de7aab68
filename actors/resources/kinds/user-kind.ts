// Translates the options of a user's kind into those of a built-in kind.

import type { AnyEventObject } from 'xstate';
import { WORK_NOTES, watchingKey } from '../../../messaging/simulated-invocation.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { idOf } from '../../../schemas/custom/actor-name.ts';
import { ASYNCHRONOUS, isStandardSchema } from '../../../schemas/custom/standard-schema.ts';
import { plainJson } from '../../../schemas/custom/tagged-values.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { findKind } from '../../../schemas/kind-table.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { checkDefinition } from '../../../schemas/options.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { selectorOf } from '../../../schemas/selector.ts';
import {
  type Charts,
  checkedSubscriptions,
  checkNames,
  DataSchema,
  DELETE_SELF,
  DeclaredFields,
  dataUseOf,
  describes,
  type HandlersDefinition,
  invocationLimitsOf,
  keepingValues,
  type Layout,
  lifecycleOf,
  machineSources,
  namesOf,
  nodesOf,
  type PerformEffect,
  PLAIN_LAYOUT,
  prepareMachine,
  readStored,
  releaseDigest,
  resultOf,
  SPEC_LAYOUT,
  showStored,
  sourceDigest,
} from '../../machines/index.ts';
import type { DurableKind } from '../definition/definition.ts';
import { type ReferenceWatch, type SelectorWatch, schemaOf } from '../definition/watch.ts';
import { KIND_OPTIONS } from './option-table.ts';
import { announcedRelease } from './published-release.ts';
import { keyRetentionOf } from './request-ids.ts';
import { scalePathsOf, userAdmission, userSubresources } from './user-admission.ts';
import { eventDecoderFor } from './user-events.ts';
import type { Options, RelatedKind, UserObject } from './user-options.ts';
import { crdFor, schemaFor } from './user-schema.ts';
import { observeRelated, type UserScope, userScope } from './user-scope.ts';

type Own = UserObject<Options['spec'], Options['machine']>;
type UserEffect = (params: unknown, scope: UserScope<KubeObject>) => Promise<AnyEventObject | undefined>;

/** The option with which `defineHandlers` describes its kind to the kernel. */
export const HANDLERS: unique symbol = Symbol('handlers');

/** Errors: `INVALID`. */
export function fromUserOptions(options: Options & { readonly [HANDLERS]?: HandlersDefinition }) {
  checkDefinition(KIND_OPTIONS, options, options?.kind ?? 'defineKind');
  checkNames(namesOf(options), options.kind);
  const { kind, spec, events, upgrades, limits, [HANDLERS]: handlers } = options;
  const refuse = (text: string) => new TroupeError('INVALID', `${kind}: ${text}`);
  const resolve = (related: RelatedKind) => relatedKindOf(related, refuse);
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
    spec !== undefined,
  );
  const layout = spec ? SPEC_LAYOUT : PLAIN_LAYOUT;
  const lifecycle = lifecycleOf(options as Parameters<typeof lifecycleOf>[0], refuse);
  const dataSchema = dataSchemaOf(options, handlers, refuse);
  const { charts } = prepared.stepper;
  const { release, source, fields } = releaseOf(options, charts, lifecycle, dataSchema, handlers);
  return {
    schema: withQueries(schemaFor(options, crd), options),
    ...prepared,
    release,
    source,
    fields,
    dataSchema,
    dataUse: dataUseOf(options, release),
    announced: announcedRelease(options, crd, charts, release),
    layout,
    isPlain: !spec,
    decodeEvent: eventDecoderFor(options),
    initialSpec: initialSpecFor(options, refuse),
    lifecycle,
    invocations: invocationLimitsOf(options, charts, refuse),
    // The commit has stored the deletion as a timer, so nothing is left to do.
    effects: { [DELETE_SELF]: async () => undefined, ...Object.fromEntries(effects) },
    status: statusFor(options, layout, dataSchema),
    ...publicPartsOf(options, refuse),
    presence: presenceOf(options, refuse),
    handlers,
    log: options.log,
    eventCodec: events,
    subscribes: checkedSubscriptions(options.subscribes, refuse),
    replies: repliesFor(options, layout),
    keyRetention: keyRetentionOf(options.requestIds, refuse),
    observe: owns.length + watches.length > 0 ? observeRelated(owns, watches) : undefined,
    owns,
    watches,
    admission: userAdmission(options.admission),
    subresources: userSubresources(options.subresources, refuse),
    upgrades: upgrades?.map((one, index) => keepingValues(one, index, handlers && fields)),
    limits: limits && Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== undefined)),
    crd,
    isHosted: true,
  };
}

/** `defineHandlers` passes its `stateSchema` as `contextSchema`. The initial context of a machine can need an input. */
function dataSchemaOf(
  { contextSchema, spec }: Options,
  handlers: HandlersDefinition | undefined,
  refuse: (text: string) => Error,
): DataSchema | undefined {
  if (!contextSchema) return undefined;
  const schema = new DataSchema(contextSchema, { initial: handlers?.initial, hasObject: !!spec });
  const misfit = schema.misfitIn(handlers ? { state: handlers.initial } : {});
  if (misfit && (handlers || misfit.reason === ASYNCHRONOUS)) throw refuse(`the initial ${misfit.message}`);
  return schema;
}

/** All are computed on first use, since they call the machine's context function. */
function releaseOf(
  options: Options,
  charts: Charts,
  lifecycle: unknown,
  dataSchema: DataSchema | undefined,
  handlers?: HandlersDefinition,
) {
  const { machine, spec, upgrades, status } = options;
  let declared: DeclaredFields | undefined;
  const fields = () =>
    (declared ??= new DeclaredFields(charts, {
      isState: !!handlers,
      hasSpec: !!spec,
      hasSchema: !!dataSchema,
    }));
  const release = releaseDigest(machine, charts, () => {
    const nested = fields().nested.map(({ path }) => path);
    return [
      upgrades?.length,
      lifecycle,
      status,
      ...Object.keys(handlers?.initial ?? {}).sort(),
      ...nested.sort(),
      ...(dataSchema ? [dataSchema.describe()] : []),
    ];
  });
  // The machine, the status and the replies of handlers are Troupe's own code.
  const { replies, publicContext, effects } = options;
  const code = handlers
    ? handlers.source
    : [machine.config, machineSources(charts), status, replies, publicContext, effects];
  let digest: string | undefined;
  const source = () =>
    (digest ??= sourceDigest([code, lifecycle], [fields().types, upgrades?.length, dataSchema?.source()]));
  return { release, source, fields };
}

function relatedKindOf(related: RelatedKind, refuse: (text: string) => Error): Kind {
  const found = typeof related === 'string' ? findKind(related) : schemaOf(related);
  if (!found) throw refuse(`"${related}" is no built-in kind; for a kind of your own, pass its definition`);
  return found;
}

function presenceOf(
  { presence, machine, schedules }: Options,
  refuse: (text: string) => Error,
): Options['presence'] {
  if (presence && presence.joined === presence.left) throw refuse('presence: joined and left must differ');
  for (const [name, type] of Object.entries(presence ?? {})) {
    if (RESERVED_EVENT.test(type)) throw refuse(`presence.${name}: the event type "${type}" is reserved`);
    if (Object.values(schedules ?? {}).some((schedule) => schedule?.event?.type === type))
      throw refuse(`presence.${name}: a schedule may not send "${type}"`);
    if (
      !nodesOf(machine.root).some(({ transitions }) =>
        [...transitions.keys()].some((known) => describes(known, type)),
      )
    )
      throw refuse(`presence.${name}: the machine has no transition for "${type}"`);
  }
  return presence;
}

/** What the HTTP handler may show. */
function publicPartsOf(options: Options, refuse: (text: string) => Error) {
  const { publicContext, publicLog, publicProgress } = options;
  if (publicLog && !options.log) throw refuse('publicLog needs the option log');
  return { publicContext: publicContext as DurableKind['publicContext'], publicLog, publicProgress };
}

/** Every step that is stored computes a status, so this is where a context that does not fit fails its step. */
function statusFor(
  { spec, status }: Options,
  layout: Layout,
  dataSchema?: DataSchema,
): DurableKind['status'] {
  return ({ value, context, object, machine }) => {
    dataSchema?.check(context);
    const result = resultOf(machine);
    if (!status)
      return showStored({ phase: value, ...(!spec && { context }), ...result }) as Record<string, unknown>;
    const state = { id: idOf(object), value, context: layout.readContext(context), object: object as Own };
    return plainJson(status({ ...state, ...readStored(result) }));
  };
}

function initialSpecFor(
  { spec, events, createOnMessage = !spec }: Options,
  refuse: (text: string) => Error,
): DurableKind['initialSpec'] {
  if (createOnMessage === false) return undefined;
  if (spec && !events && !isStandardSchema(spec)) throw refuse('createOnMessage needs `events`');
  if (createOnMessage === true) return () => ({});
  return ({ name }) => createOnMessage({ id: idOf({ metadata: { name } }) });
}

/** Wraps a user's effect. A failure also records an Event, so that `describe` shows why the actor is stuck. */
function wrapUserEffect(name: string, run: UserEffect, owns: readonly Kind[]): PerformEffect {
  return async (params, scope) => {
    try {
      const result = await run(params, watchingKey(userScope(scope, owns), 'uid', WORK_NOTES.get(scope)));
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

function withQueries(kind: Kind, { machine, replies }: Options): Kind {
  const isQuery = (type: string) => !machine.events.some((one: string) => describes(one, type));
  return replies ? { ...kind, queries: Object.keys(replies).filter(isQuery) } : kind;
}

function repliesFor({ replies }: Options, layout: Layout): DurableKind['replies'] {
  if (replies === undefined) return undefined;
  const wrapped = Object.entries(replies as NonNullable<DurableKind['replies']>).map(([type, reply]) => [
    type,
    (state: { readonly context: object }) => reply({ ...state, context: layout.readContext(state.context) }),
  ]);
  return Object.fromEntries(wrapped);
}
