// Reads a running cluster through the NATS API, with the credentials of the given client. Hosts authorize each request.

import { stripVTControlCharacters } from 'node:util';
import { cycleOf } from '../../client/diagnosis.ts';
import { firstDeadLetter } from '../../client/failures.ts';
import type { Client } from '../../client/index.ts';
import { collectionOf, DEFAULT_NAMESPACE, kindNamed, qualifiedKindName } from '../../client/target.ts';
import type { LogRange } from '../../messaging/actor-log.ts';
import { HEADER } from '../../messaging/envelope.ts';
import { idOfKey } from '../../messaging/identity.ts';
import { type ActorInspection, RECORDING_MS } from '../../messaging/inspection.ts';
import type { RecordedCalls } from '../../messaging/recorded-call.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { byLastSeen } from '../../schemas/columns/events.ts';
import { failureOfDeadLetter } from '../../schemas/custom/failures.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Event } from '../../schemas/event.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import type { PlacementReport } from '../../schemas/placement-report.ts';
import { formatSelector, labelSelectorIn, selectorOf } from '../../schemas/selector.ts';
import type { PodMetrics } from '../../schemas/usage.ts';
import { stateChanges } from '../model/calls.ts';
import { withDiagnoses } from '../model/diagnosis.ts';
import { familyOf } from '../model/map.ts';
import { containerStates } from '../model/pod-history.ts';
import type {
  ActorFailures,
  ActorHistory,
  DeletedPods,
  EventList,
  EventRow,
  FailureReport,
  Item,
  OperationRow,
  Problem,
  SessionInfo,
  Snapshot,
  TablePage,
  TableQuery,
  Update,
} from '../model/protocol.ts';
import { actorKinds, mapItemOf, mappedKinds, storedPlural } from '../model/summary.ts';
import { tablePage } from './actor-table.ts';
import { isLargeKind } from './census.ts';
import { deletedPodsOf } from './deleted-pods.ts';
import { eventRowOf, newestEvents } from './events.ts';
import { Feed, problemOf } from './feed.ts';
import { keyIn, namespaceIn } from './queries.ts';
import { FailureSearches, recentOperations, repairActor, retryCause, stopOperation } from './repairs.ts';
import { type Dashboard, serveDashboard } from './server.ts';
import type { FoundObject, Source, Write } from './source.ts';

export interface DashboardOptions {
  /** The dashboard listens on this port of 127.0.0.1. Default: a free port. */
  readonly port?: number;
  /** The page shows this namespace first. Default: all, or `default` if the user may not list pods in all. */
  readonly namespace?: string;
  /**
   * If true, the page can send events to actors. The default is true for `serve` without a cluster, and otherwise
   * false.
   */
  readonly allowSend?: boolean;
  /**
   * If true, the page can retry, cancel, pause, resume, edit, delete and erase actors. The default is true if there is
   * no cluster and you have not set `allowSend`, and otherwise false.
   */
  readonly allowRepair?: boolean;
}

const WITH_CALLS = { options: { calls: true } };
const MAX_EVENTS = 100;
const LOG_ENTRIES = 50;
const LOG_LIMITS = { tailLines: 2_000, limitBytes: 2 * 1024 * 1024 };
/** When one object's past is not retained, at most this many others of its kind are read by name. */
const MAX_SINGLE_READS = 200;

/** Errors: those of the cluster, such as `UNAVAILABLE`; `SETUP` if the port cannot be used. */
export async function openDashboard(
  client: Client,
  { port, namespace, allowSend, allowRepair }: DashboardOptions,
): Promise<Dashboard> {
  await client.kinds.refresh();
  // Only a cluster has the kind Pod.
  const refusal = await client.list('pods', { limit: 1 }).then(
    () => undefined,
    (error: unknown) => (hasCode(error, 'FORBIDDEN', 'UNSUPPORTED') ? error.code : Promise.reject(error)),
  );
  const isApplication = refusal === 'UNSUPPORTED';
  const source = new ClusterSource(client, {
    title: client.cluster,
    namespace: namespace ?? (refusal === 'FORBIDDEN' ? DEFAULT_NAMESPACE : ''),
    isApplication,
    allowsSend: allowSend ?? isApplication,
    // A caller that sets `allowSend` has stated all that the page may change.
    allowsRepair: allowRepair ?? (isApplication && allowSend === undefined),
  });
  const closed = new AbortController();
  await source.keepRecording(closed.signal);
  return serveDashboard(source, {
    port,
    view: isApplication ? 'failures' : 'map',
    onClose: () => closed.abort(),
  });
}

class ClusterSource implements Source {
  readonly writes = new Map<string, Write>();
  readonly #failures: FailureSearches;
  readonly #client: Client;
  readonly #session: SessionInfo;
  #lastNamespace: string;
  /** Serializes historical lists, because hosts run only a few at a time. */
  readonly #serialize = serialQueue();

  constructor(client: Client, session: SessionInfo) {
    this.#client = client;
    this.#session = session;
    this.#lastNamespace = session.namespace;
    this.#failures = new FailureSearches(client);
    if (session.allowsSend) this.writes.set('send', (params, body) => this.#send(keyIn(params), body));
    if (session.allowsRepair) {
      this.writes.set('repair', (params, body) => this.#repair(keyIn(params), body));
      this.writes.set('retry', (params, body) => retryCause(client, namespaceIn(params), body));
      this.writes.set('stop', (params, body) => stopOperation(client, namespaceIn(params), body));
    }
  }

  async #send(key: string, body: unknown): Promise<{ handled: boolean }> {
    const { headers } = await this.#client.raw.ask('send', idOfKey(key), { body, isMinimal: true });
    return { handled: headers[HEADER.result] !== 'unchanged' };
  }

  async #repair(key: string, body: unknown): Promise<unknown> {
    const { kind } = await this.#kindOf(key);
    return repairActor(this.#client, kind, idOfKey(key), body).finally(() => this.#failures.forget());
  }

  failures(namespace: string): Promise<FailureReport> {
    return this.#failures.of(namespace);
  }

  operations(namespace: string): Promise<OperationRow[]> {
    return recentOperations(this.#client, namespace);
  }

  async deadLetter(key: string): Promise<ActorFailures> {
    const { kind } = await this.#kindOf(key);
    const id = idOfKey(key);
    const [letter, cycle] = await Promise.all([
      firstDeadLetter(this.#client, kind, id),
      cycleOf(this.#client, kind, id),
    ]);
    return { cause: letter && failureOfDeadLetter(letter), cycle };
  }

  async log(key: string, before: number | undefined): Promise<LogRange> {
    const body = { last: LOG_ENTRIES, before };
    return (await this.#client.raw.ask('readlog', idOfKey(key), { body })).value as LogRange;
  }

  async recordCalls(namespace: string): Promise<object> {
    const kinds = actorKinds(await this.#client.kinds.refresh());
    // A user may be allowed to get only some kinds.
    await Promise.allSettled(
      kinds.map((kind) => this.#client.raw.ask('inspect', collectionOf(kind, namespace), WITH_CALLS)),
    );
    return {};
  }

  async calls(key: string): Promise<RecordedCalls> {
    const reply = await this.#client.raw.ask('inspect', idOfKey(key), WITH_CALLS);
    return (reply.value as ActorInspection).owner?.calls ?? { items: [] };
  }

  async table(query: TableQuery): Promise<TablePage> {
    const find = (table: KindTable) => actorKinds(table).find((kind) => storedPlural(kind) === query.kind);
    const kinds = await this.#client.kinds.tableWith(find);
    const kind = find(kinds);
    if (!kind)
      throw new TroupeError('NOT_FOUND', `"${query.kind}" is not a kind from defineKind or defineHandlers`);
    return tablePage({ client: this.#client, kind, kinds }, query);
  }

  /** The kind for requests that need any one. */
  async #anyKind(): Promise<Kind | undefined> {
    if (!this.#session.isApplication) return kindNamed('pods');
    return actorKinds(await this.#client.kinds.tableWith((table) => actorKinds(table)[0]))[0];
  }

  /** Makes the hosts record messages until the signal aborts. Resolves when they have started. */
  async keepRecording(signal: AbortSignal): Promise<void> {
    const renew = async (): Promise<void> => {
      await this.#client.clock.sleep(RECORDING_MS / 4, signal);
      if (!signal.aborted) void this.keepRecording(signal);
    };
    void renew();
    await this.#record();
  }

  /** Without a recording, as for a user who may not get pods, conversations come from the history. */
  async #record(): Promise<void> {
    await this.#anyKind()
      .then((kind) => kind && this.#client.raw.ask('inspect', collectionOf(kind, this.#lastNamespace)))
      .catch(() => {});
  }

  async session(): Promise<SessionInfo> {
    return this.#session;
  }

  follow(namespace: string, signal: AbortSignal): AsyncIterable<Update> {
    this.#lastNamespace = namespace;
    void this.#record();
    return new Feed(this.#client, namespace, signal, this.#session.isApplication).updates();
  }

  snapshot(namespace: string, atMs: number): Promise<Snapshot> {
    return this.#serialize(async () => {
      const kinds = await this.#client.kinds.refresh();
      const items: (readonly [Item, KubeObject])[][] = [];
      const unreadable: Record<string, Problem> = {};
      for (const kind of mappedKinds(kinds, this.#session.isApplication)) {
        if (
          kind.isSelectableByState &&
          (await isLargeKind(this.#client, kind, namespace).catch(() => false))
        ) {
          unreadable[kind.kind] = { code: 'TOO_LARGE', message: 'too many actors for a past time' };
          continue;
        }
        const list = this.#client.list(qualifiedKindName(kind), { namespace, asOf: new Date(atMs) });
        const objects = await list.then(
          (found) => found.items,
          (error: unknown) => {
            if (!hasCode(error, 'GONE', 'FORBIDDEN') || error.details.isOutsideWindow) throw error;
            unreadable[kind.kind] = problemOf(error);
            return error.code === 'GONE' ? this.#readByName(kind, namespace, atMs) : [];
          },
        );
        items.push(objects.map((object) => [mapItemOf(object, kind, kinds), object]));
      }
      return { items: withDiagnoses(items.flat(), atMs), unreadable };
    });
  }

  async #readByName(kind: Kind, namespace: string, atMs: number): Promise<KubeObject[]> {
    const { items } = await this.#client.list(qualifiedKindName(kind), {
      namespace,
      limit: MAX_SINGLE_READS,
    });
    const read = ({ metadata }: KubeObject): Promise<KubeObject[]> =>
      this.#client
        .get(qualifiedKindName(kind), `${metadata.namespace ?? ''}/${metadata.name}`, {
          asOf: new Date(atMs),
        })
        .then(
          (object) => [object],
          () => [],
        );
    return (await Promise.all(items.map(read))).flat();
  }

  /** Reads the oldest retained time from the error that a request for an older time returns. */
  async oldestMs(namespace: string): Promise<number> {
    try {
      const kind = await this.#anyKind();
      const name = `${namespace || DEFAULT_NAMESPACE}/-`;
      if (kind) await this.#client.get(qualifiedKindName(kind), name, { asOf: new Date(0) });
    } catch (error) {
      if (hasCode(error, 'GONE')) return Date.parse(String(error.details.oldestTime));
      if (!hasCode(error, 'NOT_FOUND')) throw error;
    }
    return 0;
  }

  async #kindOf(key: string): Promise<{ kind: Kind; kinds: KindTable; path: string }> {
    const { plural, namespace, name } = idOfKey(key);
    const find = (table: KindTable) => table.preferred.find((kind) => storedPlural(kind) === plural);
    const kinds = await this.#client.kinds.tableWith(find);
    const kind = find(kinds);
    if (!kind) throw new TroupeError('UNSUPPORTED', `the server doesn't have a resource type "${plural}"`);
    return { kind, kinds, path: `${namespace}/${name}` };
  }

  async object(key: string, atMs: number | undefined): Promise<FoundObject> {
    const { kind, path } = await this.#kindOf(key);
    const object = await this.#client.get(qualifiedKindName(kind), path, { asOf: atMs && new Date(atMs) });
    const { ownerReferences = [] } = object.metadata;
    const kinds = await this.#client.kinds.tableWith((table) =>
      ownerReferences.every((one) => table.of(one)),
    );
    return { object, kind, kinds, nowMs: atMs ?? this.#client.clock.now() };
  }

  async inspect(key: string): Promise<ActorInspection> {
    return (await this.#client.raw.ask('inspect', idOfKey(key))).value as ActorInspection;
  }

  async history(key: string): Promise<ActorHistory> {
    const { kind, path } = await this.#kindOf(key);
    const { changes } = await this.#client.history(qualifiedKindName(kind), path);
    const containers = kind.plural === 'pods' ? containerStates(changes) : [];
    const commits = changes.map(({ time, revision, state, cause, call, diff = [] }, index) => ({
      atMs: Date.parse(time),
      revision: Number(revision),
      state: state.to,
      containers: containers[index],
      cause,
      call,
      ...(kind.isSelectableByState && stateChanges(diff)),
    }));
    return { key, commits };
  }

  async descendantsBeforeUpdate(key: string): Promise<string[]> {
    const { commits } = await this.history(key);
    const update = commits.findLast(({ cause }) => cause.type === 'update' || cause.type === 'delete');
    if (!update || !/^(deployments|(replica|stateful|daemon)sets|jobs)\./.test(key)) return [];
    const { kind, kinds, path } = await this.#kindOf(key);
    const asOf = String(update.revision - 1);
    return this.#serialize(async () => {
      const root = await this.#client.get(kind.plural, path, { asOf });
      const labelSelector = formatSelector(orThrow(selectorOf(labelSelectorIn(root))));
      const items: Item[][] = [];
      for (const plural of ['replicasets', 'pods']) {
        const list = await this.#client.list(plural, {
          namespace: root.metadata.namespace,
          labelSelector,
          asOf,
        });
        items.push(list.items.map((object) => mapItemOf(object, kinds.find(plural)!, kinds)));
      }
      return familyOf(key, items.flat());
    });
  }

  async events(key: string): Promise<EventRow[]> {
    const { kind } = await this.#kindOf(key);
    const { namespace, name } = idOfKey(key);
    const fieldSelector = `involvedObject.kind=${kind.kind},involvedObject.name=${name.replace(/[\\,=]/g, '\\$&')}`;
    const { items } = await this.#client.list('events', { namespace, fieldSelector });
    return (items.sort(byLastSeen).slice(-MAX_EVENTS).reverse() as Event[]).map(eventRowOf);
  }

  allEvents(namespace: string, isWarningsOnly: boolean): Promise<EventList> {
    return newestEvents(this.#client, namespace, isWarningsOnly);
  }

  async usage(key: string): Promise<PodMetrics['containers']> {
    const { items } = await this.#client.usage('pods', { name: podPath(key) });
    return (items[0] as PodMetrics | undefined)?.containers ?? [];
  }

  async traffic(key: string): Promise<Pick<PodMetrics, 'nats'>> {
    const { items } = await this.#client.usage('pods', { name: podPath(key), traffic: true });
    return { nats: (items[0] as PodMetrics | undefined)?.nats };
  }

  async logs(key: string, container: string | undefined, previous: boolean): Promise<string> {
    const parts: Uint8Array[] = [];
    for await (const part of this.#client.logs(podPath(key), { ...LOG_LIMITS, container, previous }))
      parts.push(Buffer.from(part));
    return stripVTControlCharacters(Buffer.concat(parts).toString());
  }

  async deletedPods(key: string, uid: string | undefined): Promise<DeletedPods> {
    return deletedPodsOf(this.#client, (await this.object(key, undefined)).object, uid);
  }

  why(key: string): Promise<PlacementReport> {
    return this.#client.why(podPath(key));
  }
}

function podPath(key: string): string {
  const { plural, namespace, name } = idOfKey(key);
  if (plural !== 'pods') throw new TroupeError('BAD_REQUEST', 'the object is not a pod');
  return `${namespace}/${name}`;
}
