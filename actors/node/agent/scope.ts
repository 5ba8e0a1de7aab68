// The dependencies that all pods of a node share: ports, the node's name and addresses, compiled machines and limits.
// `announce` publishes a fact.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Bus, Clock, Trace } from '../../../messaging/ports.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { PodDrain } from '../../../schemas/protocols/nats-traffic.ts';
import type { TokenRequest, TokenRequestSpec } from '../../../schemas/service-account.ts';
import { type EventDetails, Stepper } from '../../machines/index.ts';
import type { InvolvedObject } from '../../resources/index.ts';
import type { Cgroups, Files } from '../ports/computer.ts';
import type { Prober } from '../ports/prober.ts';
import type { NatsRelay } from '../ports/proxy.ts';
import type { References } from '../ports/references.ts';
import type { ServiceView } from '../ports/services.ts';
import type { Volumes } from '../ports/volumes.ts';
import type { AgentClient } from './api/agent-client.ts';
import type { Announce } from './api/fact-publisher.ts';
import { containerMachine } from './container/machine.ts';
import type { ContainerContext } from './container/run.ts';
import type { ImagePullRequest, ImagePullResult } from './images/puller.ts';
import type { AgentLimits } from './limits.ts';
import type { KeptLogs } from './logs/kept-logs.ts';
import type { PodCheckpoint } from './pod/checkpoint.ts';
import type { Resolver } from './pod/dns.ts';
import type { PodContext, SandboxInfo } from './pod/events.ts';
import { podMachine } from './pod/machine.ts';
import { type ProbeContext, probeMachine } from './probes/machine.ts';
import type { NodeCapacity } from './resources/reservations.ts';
import type { RuntimeLink } from './runtime/runtime-link.ts';
import type { Attachments } from './storage/attachments.ts';

export type RecordEvent = (involved: InvolvedObject, occurrence: EventDetails) => void;

/** The image manager, as pods use it. */
export interface ImageManager {
  /** Pulls an image, sharing the pull with concurrent requests. Errors: the runtime's errors, TOO_MANY_REQUESTS. */
  pull(request: ImagePullRequest): Promise<ImagePullResult>;
  /** Protects an image from garbage collection, because a container is about to be created from it. */
  markRequested(imageRef: string): void;
  /** Runs an import after the earlier ones that have one of its names. */
  inTurn(names: readonly string[], work: () => Promise<void>): Promise<void>;
  /** Pins and reports an image that was imported under this name. */
  markImported(name: string, imageId: string): Promise<void>;
  /** Resolves after the next import or listing of the images, or when `signal` is aborted. */
  nextChange(signal: AbortSignal): Promise<void>;
  /** Resolves to those of the names that are pinned, and that the runtime still has. */
  findImported(names: readonly string[]): Promise<string[]>;
  /** Leaves imported images to garbage collection. */
  unpinImported(names: readonly string[]): Promise<void>;
  /** Removes imported images, and resolves to the names that this node had. Errors: `CONFLICT` if one is in use. */
  removeImported(names: readonly string[]): Promise<string[]>;
  /** Fails as `removeImported` would, and changes nothing. */
  checkRemoval(names: readonly string[]): Promise<void>;
}

/** A pod, as the enforcement of NetworkPolicies reads it. The fields follow updates of the pod. */
export interface PodToIsolate {
  readonly pod: Pod;
  readonly uid: string;
  readonly checkpoint: PodCheckpoint;
}

export interface NodeScope {
  readonly cluster: string;
  readonly node: string;
  readonly hostIP: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly runtime: RuntimeLink;
  readonly files: Files;
  readonly volumes: Volumes;
  /** Persistent volumes and the pods that use them. */
  readonly storage: Attachments;
  /** ConfigMaps and Secrets of the cluster. */
  readonly references: References;
  readonly secretsOnDisk?: boolean;
  /** Absent on a node that mounts no ServiceAccount tokens. */
  readonly requestToken?: (account: ActorId, spec: TokenRequestSpec) => Promise<TokenRequest>;
  /** The token caches of the node's pods. */
  readonly podTokens?: Set<{ replaceUnlessSignedBy(keyId: string): number }>;
  /** Absent on a node whose pods get no NATS identity. */
  readonly natsIdentities?: { readonly client: AgentClient; readonly bus: Bus; readonly relay: NatsRelay };
  /** Services of the cluster, with their endpoints. */
  readonly services: ServiceView;
  /**
   * Resolves when no node routes new Service connections to the pod, it has accepted the pending ones and it owes no
   * reply over NATS, or after `withinMs`.
   */
  readonly drainEndpoints: (pod: Pod, sandbox: SandboxInfo | undefined, drain: PodDrain) => Promise<void>;
  /** Resolves when the pod's NetworkPolicies are enforced; undefined if there is nothing to wait for. */
  readonly enforcePolicies?: (pod: PodToIsolate) => Promise<void> | undefined;
  /** Resolves when `resolver` has the cluster's DNS server; undefined if there is nothing to wait for. */
  readonly awaitClusterDns?: () => Promise<void> | undefined;
  readonly prober: Prober;
  readonly keptLogs: KeptLogs;
  readonly images: ImageManager;
  readonly announce: Announce;
  readonly recordEvent: RecordEvent;
  readonly limits: AgentLimits;
  /** Parent of the pods' cgroups. */
  readonly cgroupRoot: string;
  readonly cgroups: Cgroups;
  readonly capacity: NodeCapacity;
  readonly allocatable: NodeCapacity;
  readonly resolver: Resolver;
  /** Aborted when the agent stops. */
  readonly signal: AbortSignal;
}

/** Shared by all agents in a process, since a stepper holds no actor state. */
export const podStepper = new Stepper<PodContext>(podMachine);
export const probeStepper = new Stepper<ProbeContext>(probeMachine);
export const containerStepper = new Stepper<ContainerContext>(containerMachine);

export const LABEL = {
  podName: 'io.kubernetes.pod.name',
  podNamespace: 'io.kubernetes.pod.namespace',
  podUid: 'io.kubernetes.pod.uid',
  container: 'io.kubernetes.container.name',
  cluster: 'troupe.dev/cluster',
  node: 'troupe.dev/node',
} as const;

export const ANNOTATION = {
  fence: 'troupe.dev/fence',
  image: 'troupe.dev/image',
  messagePolicy: 'io.kubernetes.container.terminationMessagePolicy',
  restartCount: 'io.kubernetes.container.restartCount',
  crashCount: 'troupe.dev/restart-strikes',
} as const;

/** The involved object for Events about a node. The scope's `recordEvent` adds the UID, once the agent knows it. */
export function nodeReference(name: string): InvolvedObject {
  return { kind: 'Node', apiVersion: 'v1', namespace: '', name, uid: '' };
}
