// The options of a host.
import type { World } from '../../messaging/ports.ts';
import type { View } from '../runtime/index.ts';
import type { ClusterNetworks } from './api/node-request-handler.ts';
import type { RequestObserver } from './api/request-observer.ts';
import type { ActorDefinition } from './definition/definition.ts';
import type { NodeRulesFactory } from './definition/node-rules.ts';
import type { SharedRule } from './definition/observation.ts';
import type { IsAllowed } from './inspect/inspector.ts';
import type { LimitOverrides } from './limits.ts';
import type { Registry } from './registry/registry.ts';

export interface HostOptions {
  /** The cluster's address ranges, which are sent to nodes. */
  readonly networks?: ClusterNetworks;
  readonly world: World;
  readonly cluster: string;
  /** No two running hosts may share this name. A host that restarts with its name gets its shards back at once. */
  readonly name: string;
  readonly definitions: readonly ActorDefinition[];
  readonly limits?: LimitOverrides;
  /** JetStream keeps this many replicas of each new bucket. Default: 3 on a NATS cluster, and otherwise 1. */
  readonly replicas?: number;
  /** Returns the free space on the store's disk. Pass it if this process can see that disk. Default: none. */
  readonly freeDiskBytes?: () => number;
  /**
   * Set this if Troupe does not manage the NATS servers, because their operator may then set a quota at any time.
   * Default: false.
   */
  readonly isStoreExternal?: boolean;
  /** If true, the host serves the NATS API. Default: true. */
  readonly serveApi?: boolean;
  /**
   * These rules authorize nodes, whose messages are not served without them. Default: the built-in rules, which
   * `startHost` supplies.
   */
  readonly nodeRules?: NodeRulesFactory;
  /** @internal The plurals of the users' kinds whose hosts this process is about to start. Their writes wait. */
  readonly startingKinds?: ReadonlySet<string>;
  /** @internal The epoch that requests to a node carry. */
  readonly nodeEpoch?: (view: View, node: string) => number | undefined;
  /** @internal */
  readonly observeRequest?: RequestObserver;
  readonly sharedRule?: SharedRule;
  /** Decides which other actors, and which of the past, a limited user's reads reveal. Default: the least. */
  readonly isAllowed?: IsAllowed;
  /** Runs only the user-defined kind with this plural. Default: all kinds that are not user-defined. */
  readonly hostedKind?: string;
  /** The kinds of which the view must have every object, however many there are. */
  readonly keptKinds?: readonly string[];
  /** @internal The kinds that the view follows, besides those. Default: all. */
  readonly followedKinds?: readonly string[];
  /** @internal True if no service reads this host's view, which can then omit the actors that wait for a deadline. */
  readonly omitsWaiting?: boolean;
  /** A running view in the same process, to share instead of starting another. */
  readonly view?: View;
  /** Called when the view is loaded, before the host acquires shards. */
  readonly prepare?: (host: {
    world: World;
    cluster: string;
    view: View;
    registry: Registry;
    hostedKind: string | undefined;
  }) => void;
}
