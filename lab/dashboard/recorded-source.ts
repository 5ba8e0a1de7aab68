// Reads the recording of a simulated run as if it were a cluster whose history is fully retained.

import { once } from 'node:events';
import { DEFINITIONS } from '../../actors/host.ts';
import { type ActorDefinition, passiveMachine, statechartOf } from '../../actors/resources/index.ts';
import { DEFAULT_LIMITS } from '../../actors/runtime/index.ts';
import { withDiagnoses } from '../../dashboard/model/diagnosis.ts';
import { familyOf } from '../../dashboard/model/map.ts';
import type { ActorHistory, Item, SessionInfo, Snapshot, Update } from '../../dashboard/model/protocol.ts';
import { mapItemOf, mappedKinds, storedPlural } from '../../dashboard/model/summary.ts';
import type { FoundObject, Source } from '../../dashboard/server/source.ts';
import { idOfKey } from '../../messaging/identity.ts';
import type { ActorInspection, LoggedMessage } from '../../messaging/inspection.ts';
import { SERVED_KINDS } from '../../schemas/built-in-kinds.ts';
import { customKind } from '../../schemas/custom/custom-kind.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { KindTable } from '../../schemas/kinds.ts';
import type { SimResult, TraceEvent } from '../engine/result.ts';
import { runLanes } from './lanes.ts';
import { messagesByActor } from './recorded-messages.ts';

type Change = Extract<TraceEvent, { type: 'change' }>;

const MAX_MESSAGES = 2_000;

export class RecordedSource implements Source {
  readonly #run: SimResult;
  readonly #definitions: readonly ActorDefinition[];
  readonly #changes: ReadonlyMap<string, readonly Change[]>;
  readonly #messages: ReadonlyMap<string, readonly LoggedMessage[]>;
  readonly #kinds: KindTable;
  readonly #namespace: string;

  /** `run` must have a recording. `definitions` are the user's kinds. */
  constructor(run: SimResult, definitions: readonly ActorDefinition[] = [], namespace = '') {
    const { events } = run.recording!;
    const changes = events.filter((event) => event.type === 'change');
    this.#run = run;
    this.#namespace = namespace;
    this.#definitions = [...DEFINITIONS, ...definitions];
    this.#changes = groupBy(changes, ({ key }) => key);
    const crds = changes.flatMap(({ object }) => (object?.kind === definitionKind.kind ? [object] : []));
    const custom = [...definitions.map(({ crd }) => crd!), ...crds].flatMap(
      (crd) => customKind(crd).versions!,
    );
    this.#kinds = new KindTable([...SERVED_KINDS, ...custom.map((kind) => ({ ...kind, revision: 0 }))]);
    this.#messages = messagesByActor(events, this.#kinds);
  }

  async session(): Promise<SessionInfo> {
    const { scenario, seed, violation, explanation, divergence, recording } = this.#run;
    const warnings = [
      divergence?.message ?? [],
      recording!.discarded > 0
        ? `The run was too long: its first ${recording!.discarded} steps are missing.`
        : [],
    ].flat();
    const run = { groups: runLanes(this.#run), violation, explanation, warnings };
    return { title: `${scenario}, seed ${seed}`, namespace: this.#namespace, run };
  }

  async *follow(namespace: string, signal: AbortSignal): AsyncGenerator<Update> {
    const { endMs } = this.#run;
    const { items } = await this.snapshot(namespace, endMs);
    yield { nowMs: endMs, changed: items, removed: [], isLoaded: true, unreadable: {} };
    if (!signal.aborted) await once(signal, 'abort');
  }

  async snapshot(namespace: string, atMs: number): Promise<Snapshot> {
    const items = this.#items((changes) => changes.findLast((change) => change.atMs <= atMs));
    return {
      items: items.filter((item) => !namespace || [namespace, ''].includes(item.namespace)),
      unreadable: {},
    };
  }

  #items(choose: (changes: readonly Change[]) => Change | undefined): Item[] {
    const kinds = new Map(mappedKinds(this.#kinds).map((kind) => [storedPlural(kind), kind]));
    const found = [...this.#changes].flatMap(([key, changes]) => {
      const kind = kinds.get(idOfKey(key).plural);
      const { object, revision = 0 } = choose(changes) ?? {};
      return kind && object ? [[{ ...mapItemOf(object, kind, this.#kinds), revision }, object] as const] : [];
    });
    return withDiagnoses(found);
  }

  async oldestMs(): Promise<number> {
    return 0;
  }

  async object(key: string, atMs = this.#run.endMs): Promise<FoundObject> {
    const object = this.#changes.get(key)?.findLast((change) => change.atMs <= atMs)?.object;
    const kind = object && this.#kinds.of(object);
    if (!kind) throw new TroupeError('NOT_FOUND', `${key} does not exist at this time`);
    return { object, kind, kinds: this.#kinds };
  }

  async inspect(key: string): Promise<ActorInspection> {
    const definition = this.#definitions.find(({ kind }) => storedPlural(kind) === idOfKey(key).plural);
    const last = this.#changes.get(key)?.at(-1);
    const all = this.#messages.get(key) ?? [];
    const messages = all.slice(-MAX_MESSAGES);
    const { intensity, periodMs, mailbox } = { ...DEFAULT_LIMITS, ...definition?.limits };
    const owner = {
      host: '',
      shard: 0,
      intensity,
      periodMs,
      mailboxLimit: mailbox,
      messages,
      statechart: statechartOf(definition?.machine ?? passiveMachine),
      recordedSinceMs: all.length > MAX_MESSAGES ? messages[0]!.atMs : Number.MIN_SAFE_INTEGER,
    };
    const actor = last?.object && { revision: last.revision, state: last.state, settled: true, timers: [] };
    return { apiVersion: 'troupe.dev/v1', kind: 'Inspection', owner, actor };
  }

  async history(key: string): Promise<ActorHistory> {
    const cause = { type: 'unknown' } as const;
    const commits = (this.#changes.get(key) ?? []).map(({ atMs, revision, state }) => ({
      atMs,
      revision,
      state,
      cause,
    }));
    return { key, commits };
  }

  async descendantsBeforeUpdate(key: string): Promise<string[]> {
    return familyOf(
      key,
      this.#items((changes) => changes.findLast(({ object }) => object)),
    );
  }

  events = notRecorded('Events');
  logs = notRecorded('Logs');
  why = notRecorded('Scheduling reports');
}

function notRecorded(what: string): () => Promise<never> {
  return () => Promise.reject(new TroupeError('UNSUPPORTED', `${what} are not part of a replay`));
}
