// The scenario engine's interface to a cluster under test. The simulation and the lab's machines implement it.

import type { Client } from '../../client/index.ts';
import type { ClusterStreams } from '../../library/cluster-streams.ts';
import type { Heal } from '../../library/fault-injection.ts';
import type { Clock, Random, Timer } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { FaultStep } from '../scenarios/scenario.ts';
import type { Problem } from './check.ts';
import type { StreamDeliveries } from './no-effect.ts';
import type { ObjectIndex } from './objects.ts';
import type { ServiceMeasurement } from './result.ts';
import type { ListeningPorts } from './service-ports.ts';

/** A container that the runtime is running, regardless of its pod's status. */
export interface RunningContainer {
  readonly node: string;
  readonly namespace: string;
  readonly pod: string;
  readonly podUid: string;
  readonly name: string;
  readonly image: string;
  /** It has finished starting, its dependencies are available and its node is reachable. */
  readonly isServing: boolean;
}

export type FaultTarget =
  | { readonly kind: 'Node' | 'Host'; readonly name: string }
  /** `name` is `namespace/name`. */
  | { readonly kind: 'Pod'; readonly name: string; readonly pod: Pod };

export interface Injection {
  /** Absent for faults of messages and of the store. */
  readonly target?: FaultTarget;
  /** All targets of this call, of which `target` is the first. There are several only with `injectsTogether`. */
  readonly targets: readonly FaultTarget[];
  /** The pods or nodes on the other side, if the step has `peers`. It is never empty, and contains no target. */
  readonly peers?: readonly FaultTarget[];
  /** The fault's direction is `out` only because the calls for its peers cover the other direction. */
  readonly isMutual?: boolean;
  /** The time after which the engine heals the fault. */
  readonly durationMs: number;
  readonly random: Random;
  /** Counts one thing that the fault affected, such as `n2` or `beat messages`. */
  hit(what: string, count?: number): void;
  /** Adds a warning that starts with the step's type and path. It can also be called while healing. */
  warn(message: string): void;
  /** Like `warn`, for a fault that tests less than was asked for. The gap is `TYPE:STEP`, by default `incomplete`. */
  gap(message: string, type?: 'idle-node'): void;
}

export type { Heal };

/** The engine injects the other faults itself, through the API. */
export type WorldFault = FaultStep & {
  readonly type: Exclude<FaultStep['type'], 'pod-kill' | 'node-drain' | 'zone-outage' | 'cluster-full'>;
};

/** How often one object's invocation or effect has changed a service that ignores repeated keys, or inputs. */
export interface EffectCount {
  readonly object: string;
  readonly name: string;
  readonly byKey: number;
  readonly byInput: number;
}

/** What the invocations and effects of users' kinds have done. */
export interface WorkRecord {
  /** Work that ran again under another key after its result was lost. */
  readonly repeated: readonly Problem[];
  counts(): readonly EffectCount[];
}

/** What the scheduler needs to run steps. */
export interface StepWorld {
  readonly clock: Clock;
  readonly client: Client;
  readonly hosts: readonly string[];
  /** Machines that a Node target can name even if they have no Node object. */
  readonly nodes?: readonly string[];
  /** Faults prefer nodes that run workloads. For real machines, where a run that hits only idle nodes is expensive. */
  readonly prefersBusyNodes?: boolean;
  /** `inject` is called once for all targets that a step hits at the same moment, instead of once for each. */
  readonly injectsTogether?: boolean;
  /** The objects of all kinds. The implementation keeps them up to date. */
  readonly objects: ObjectIndex;
  /** The host that runs the actor with this key. */
  hostOf(key: string): string | undefined;
  /** Leases a drain, so that the node is uncordoned even if this process dies. */
  lease?(node: string, durationMs: number): Promise<Heal>;
  readonly streams?: Pick<ClusterStreams, 'publish'>;
  readonly deliveries?: StreamDeliveries;
  /** True if an event creates a missing actor of this kind. */
  createsOnMessage?(kind: string): boolean;
  /** Restarts a host with the kinds of a release. Returns a function that tells why it is not running yet. */
  deploy?(host: string, release: string): () => Problem | undefined;
  inject(fault: WorldFault, injection: Injection): Promise<Heal> | Heal;
}

/** A cluster whose invariants the engine can also check. */
export interface LabWorld extends StepWorld {
  /** A client with a connection of its own. */
  newClient?(name: string): Client;
  /** The Events so far, if the world keeps them. */
  readonly events?: { list(): KubeObject[] };
  readonly work?: WorkRecord;
  containers(): readonly RunningContainer[];
  /** Whether the Service `namespace/name` can serve a request. */
  isAvailable(service: string): boolean;
  /** Absent if the containers are real, so that their ports need not be inferred. */
  readonly listeningPorts?: ListeningPorts;
  /** Like `clock.after`, for a callback that only reads the cluster and so does not keep it from being idle. */
  observeAfter?(ms: number, run: () => void): Timer;
  /** Starts the scenario's clients. The returned function stops them. */
  startClients?(): () => ServiceMeasurement[];
  /** Calls the listener when `containers` or `isAvailable` may have changed. Returns a function that removes it. */
  onChange(listener: () => void): () => void;
}
