// The cluster state that invariants read: the stored objects, the states of their actors, and the running containers.

import type { TypedKind } from '../../client/handle.ts';
import type { Kinds } from '../../client/kind-types.ts';
import { kindNamed } from '../../client/target.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { UntypedObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { matches, parseSelector } from '../../schemas/selector.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { hasCondition, type StoredObject } from './objects.ts';
import { misconfigurationOf } from './service-ports.ts';
import type { LabWorld, RunningContainer } from './world.ts';

export interface StateFilter {
  readonly namespace?: string;
  /** A label selector, such as `app=shop`. */
  readonly selector?: string;
}

/** What was asked of a {@link ClusterState}. */
export interface Lookup extends StateFilter {
  readonly kind: string;
  readonly name?: string;
}

type KindRef = string | TypedKind<unknown, unknown>;

/** The cluster at one instant. Do not change the objects. Names are `namespace/name`, or `name` in `default`. */
export class ClusterState {
  /** Milliseconds since the start of the fault phase. */
  readonly timeMs: number;
  readonly #world: LabWorld;
  readonly #kinds: KindTable;
  readonly #onLookup: ((lookup: Lookup) => void) | undefined;
  #serving: Set<string> | undefined;

  /** @internal */
  constructor(world: LabWorld, kinds: KindTable, timeMs: number, onLookup?: (lookup: Lookup) => void) {
    this.#onLookup = onLookup;
    this.#world = world;
    this.#kinds = kinds;
    this.timeMs = timeMs;
  }

  /** Includes the containers of deleted pods that a partitioned node still runs. */
  get containers(): readonly RunningContainer[] {
    return this.#world.containers();
  }

  list<K extends keyof Kinds>(kind: K, filter?: StateFilter): Kinds[K][];
  list<T>(kind: TypedKind<T, unknown>, filter?: StateFilter): T[];
  // Untyped: an invariant may read any field of a kind that it names by a string.
  list<T = UntypedObject>(kind: string, filter?: StateFilter): T[];
  list(kind: KindRef, { namespace, selector = '' }: StateFilter = {}): unknown[] {
    const labels = orThrow(parseSelector(selector));
    const spelling = this.#kindOf(kind);
    this.#onLookup?.({ kind: spelling, namespace, selector });
    return this.#world.objects
      .list(spelling)
      .filter(
        ({ metadata }) =>
          (!namespace || metadata.namespace === namespace) && matches(labels, metadata.labels),
      );
  }

  get<K extends keyof Kinds>(kind: K, name: string): Kinds[K] | undefined;
  get<T>(kind: TypedKind<T, unknown>, name: string): T | undefined;
  // Untyped: as for `list`.
  get<T = UntypedObject>(kind: string, name: string): T | undefined;
  get(kind: KindRef, name: string): unknown {
    return this.#stored(kind, name)?.object;
  }

  /** The state value of the object's actor, such as `running`. */
  actorState(kind: KindRef, name: string): unknown {
    return this.#stored(kind, name)?.state;
  }

  /** Whether the Service has a ready endpoint that actually serves requests. */
  isAvailable(service: string): boolean {
    this.#onLookup?.({ kind: 'Service', name: service });
    return this.#world.isAvailable(service.includes('/') ? service : `default/${service}`);
  }

  /** @internal */
  isMisconfigured(service: Service): boolean {
    return misconfigurationOf(service, this.#world, []) !== undefined;
  }

  /** Whether all containers of the pod are running and serving, regardless of its status. */
  isServing({ metadata, spec }: Pod): boolean {
    this.#serving ??= new Set(
      this.containers.filter((one) => one.isServing).map((one) => `${one.podUid} ${one.name}`),
    );
    return spec!.containers.every(({ name }) => this.#serving!.has(`${metadata.uid} ${name}`));
  }

  /** The pods that are Ready, are not terminating and actually serve requests. */
  readyPods(filter?: StateFilter): Pod[] {
    return this.list<Pod>('Pod', filter).filter(
      (pod) => hasCondition(pod, 'Ready') && !pod.metadata.deletionTimestamp && this.isServing(pod),
    );
  }

  #kindOf(kind: KindRef): string {
    return (typeof kind === 'string' ? kindNamed(kind, this.#kinds) : kind.kind).kind;
  }

  #stored(kind: KindRef, name: string): StoredObject | undefined {
    const { objects } = this.#world;
    const spelling = this.#kindOf(kind);
    this.#onLookup?.({ kind: spelling, name });
    return objects.get(spelling, name) ?? objects.get(spelling, `default/${name}`);
  }
}

export function isFinished({ status }: Pod): boolean {
  return isTerminalPhase(status?.phase);
}
