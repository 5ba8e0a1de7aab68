// The options of a host.
import type { World } from '../../messaging/ports.ts';
import type { Attributes } from '../../schemas/access/attributes.ts';
import type { UserInfo } from '../../schemas/access/user.ts';
import type { ClusterNetworks } from './api/node-desk.ts';
import type { NodeRulesOf } from './api/node-rules.ts';
import type { SharedRule } from './dispatch/observation.ts';
import type { KernelLimits } from './limits.ts';
import type { ActorDefinition } from './registry/definition.ts';
import type { Registry } from './registry/registry.ts';
import type { View } from './store/view.ts';

export interface HostOptions {
  /** Passed on to nodes. */
  readonly networks?: ClusterNetworks;
  readonly world: World;
  readonly cluster: string;
  /** Unique among living hosts; a restarted host keeps its name and takes its shards back at once. */
  readonly name: string;
  readonly definitions: readonly ActorDefinition[];
  readonly limits?: Partial<KernelLimits>;
  /** Copies of each bucket on a NATS cluster. */
  readonly replicas?: number;
  /** The free space on the disk of the store, if this process can see that disk. */
  readonly freeDiskBytes?: () => number;
  /** True if others run the NATS servers, and so may set a quota at any time. */
  readonly isStoreExternal?: boolean;
  /** Serve the public door. Default true. */
  readonly door?: boolean;
  /** What nodes may say; without it they are not heard. */
  readonly nodeRules?: NodeRulesOf;
  readonly sharedRule?: SharedRule;
  /** Decides which other actors the `inspect` verb names to a limited user. Default: none. */
  readonly isAllowed?: (view: View, user: UserInfo, attributes: Attributes) => unknown;
  /** Runs only the user's kind with this plural. Default: every kind that is not a user's. */
  readonly hostedKind?: string;
  /** A running view of the same process, to be shared. */
  readonly view?: View;
  /** Called when the view is loaded, before the host takes shards. */
  readonly prepare?: (host: {
    world: World;
    cluster: string;
    view: View;
    registry: Registry;
    hostedKind?: string;
  }) => void;
}
