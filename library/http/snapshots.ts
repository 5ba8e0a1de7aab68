// Reduces the record of an actor to its public snapshot. It is computed at each read and never stored, so the running
// release decides what is public, even for an actor that an earlier release stored. Pure.
import type { StateValue } from 'xstate';
import {
  type DurableDefinition,
  isOutdated,
  readStored,
  resultOf,
  type State,
  upgradeStep,
} from '../../actors/machines/index.ts';
import { type DurableKind, withStoredParts } from '../../actors/resources/index.ts';
import { type ActorRecord, inNewestVersion } from '../../actors/runtime/index.ts';
import { type ActorId, keyOf } from '../../messaging/identity.ts';
import { idOf } from '../../schemas/custom/actor-name.ts';
import type { PublicSnapshot } from '../../schemas/custom/public-snapshot.ts';
import { plainJson } from '../../schemas/custom/tagged-values.ts';
import { orElse } from '../../schemas/errors.ts';
import { isPlainObject } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';

/** One actor of a kind. */
export interface Target {
  readonly definition: DurableKind;
  readonly id: ActorId;
}

/** One revision of an actor's key. Without a record, the actor does not exist. */
export interface Version {
  readonly revision: number;
  readonly record?: ActorRecord | undefined;
}

/** Distinguishes the actors that have had one ID. */
export function uidOf({ record }: Version): string | undefined {
  return record?.object.metadata.uid;
}

/** Throws what the kind's `publicContext` throws, and for data that does not fit its schema. */
export function publicSnapshot(target: Target, { revision, record }: Version, nowMs: number): PublicSnapshot {
  const { definition } = target;
  const found = record
    ? storedState(definition, target.id, record, nowMs)
    : initialState(definition, target.id, nowMs);
  if (!found) return { revision, exists: false, status: 'stopped', value: {}, tags: [], context: {} };
  const { state, object } = found;
  definition.dataSchema?.check(state.context);
  const result = resultOf(state.machine);
  const given = {
    id: idOf(object),
    value: state.value,
    context: definition.layout.readContext(state.context),
  };
  const context = plainJson(definition.publicContext?.({ ...given, object, ...readStored(result) }) ?? {});
  if (!isPlainObject(context)) throw new TypeError(`${object.kind}: publicContext must return an object`);
  const { tags, isDone } = inChart(definition, state.value);
  const status = result.error !== undefined ? 'error' : isDone ? 'done' : 'active';
  return { revision, exists: record !== undefined, status, value: state.value, tags, context };
}

type Found = { readonly state: State; readonly object: KubeObject };

/** An idle actor is upgraded only before its next message, so this shows what that upgrade will store. */
function storedState(definition: DurableDefinition, id: ActorId, stored: ActorRecord, nowMs: number): Found {
  const record = inNewestVersion(stored, definition, keyOf(id));
  const { object } = record;
  try {
    if (isOutdated(record, definition)) {
      const state = upgradeStep(record, definition, nowMs);
      const upgraded = () => withStoredParts(definition.status?.({ ...state, object }) ?? {}, stored);
      return { state, object: { ...object, status: orElse(object.status, upgraded) } };
    }
  } catch {
    // During a rolling update, a newer release can store a state that this one lacks.
  }
  return { state: definition.layout.stateOf(record), object };
}

function initialState(definition: DurableDefinition, id: ActorId, nowMs: number): Found | undefined {
  if (!definition.initialSpec) return undefined;
  const { apiVersion, kind, codec } = definition.kind;
  const metadata = { name: id.name, ...(id.namespace && { namespace: id.namespace }) };
  try {
    const decoded = codec.decode({ apiVersion, kind, metadata, spec: definition.initialSpec(id) });
    if (decoded._tag === 'Left') return undefined;
    const object = decoded.right as KubeObject;
    return {
      state: definition.stepper.start(definition.layout.inputOf(object), nowMs, idOf(object)),
      object,
    };
  } catch {
    // The machine needs a field that only a real creation sets.
    return undefined;
  }
}

function inChart({ machine }: DurableKind, value: unknown): { tags: string[]; isDone: boolean } {
  try {
    const { tags, status } = machine.resolveState({ value: value as StateValue, context: {} });
    return { tags: [...tags], isDone: status === 'done' };
  } catch {
    // The state is one of a newer release.
    return { tags: [], isDone: false };
  }
}
