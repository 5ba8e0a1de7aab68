// The containers that actually run in a simulation, and the Services that they make available. Containers behave as the
// scenario's `images` specify.

import type { ContainerConfig, RuntimeEvent } from '../../actors/node/ports/runtime.ts';
import { SIGKILL_EXIT_CODE } from '../../drivers/simulated/runtime-container.ts';
import { imageReference, type SimulatedRun } from '../../drivers/simulated/runtime-images.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import type { Container } from '../../schemas/pod/container.ts';
import { allContainersOf } from '../../schemas/pod/containers.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type Endpoint, SERVICE_NAME } from '../../schemas/service/endpoint-slice.ts';
import type { Service } from '../../schemas/service/kind.ts';
import { labelOf, type ObjectIndex } from '../engine/objects.ts';
import type { ContainerExit, RequestFailures } from '../engine/result.ts';
import { reachablePorts } from '../engine/service-ports.ts';
import type { Heal, RunningContainer } from '../engine/world.ts';
import type { ImageBehavior, ProbeBehavior } from '../scenarios/scenario.ts';
import type { SimCluster } from './cluster.ts';
import { behaviorOf, exitOf, matchesImage, outOfMemoryExit, usageAt } from './images.ts';
import type { SimNode, SimNodeOptions } from './node.ts';
import { answerCommand, answerRequest, type Health } from './probes.ts';

/** Further exits are not recorded. */
const MAX_EXITS = 10_000;
/** Only these kinds affect what serves. */
const RELEVANT_KINDS = ['Pod', 'Service', 'EndpointSlice'];

export type RequestOutcome = 'ok' | keyof RequestFailures;

/** Makes a Service, or one pod, unreachable. */
interface Outage {
  readonly service?: string;
  readonly podUid?: string;
}

export interface Instance {
  readonly identity: Omit<RunningContainer, 'isServing'>;
  readonly node: SimNode;
  /** As it was when the container was created. A force-deleted pod's containers outlive its object. */
  readonly pod: Pod | undefined;
  /** The label of the pod's top controller, whose pods form a quorum. */
  readonly workload: string | undefined;
  readonly behavior: Partial<ImageBehavior>;
  readonly isOutOfMemory: boolean;
  startedAt: number;
  /** `closed`: it no longer accepts requests after SIGTERM. */
  phase: 'starting' | 'started' | 'closed';
  isStopping?: boolean;
  /** A fault, a dependency or its quorum has failed one of its probes. */
  isDisturbed?: boolean;
}

export class SimContainers {
  /** By container id. */
  readonly running = new Map<string, Instance>();
  /** Times count from the start of the simulation. */
  readonly exits: ContainerExit[] = [];
  /** The containers that ran out of memory, or that were stopped in a live pod although nothing had disturbed them. */
  readonly suspects: Instance[] = [];
  /** Active faults. Each returns whether it affects its argument. */
  readonly probeFaults = new Set<(container: Instance['identity']) => boolean>();
  readonly pullFaults = new Set<(node: string, reference: string) => boolean>();
  readonly isolations = new Set<(node: string) => boolean>();
  /** The behaviours that nothing has matched. */
  readonly unusedImages: Set<ImageBehavior>;
  readonly #outages = new Set<Outage>();
  readonly #objects: ObjectIndex;
  readonly #clock: Clock;
  readonly #images: readonly ImageBehavior[];
  readonly #random: Random;
  readonly #created = new WeakMap<ContainerConfig, Instance>();
  readonly #ports = new WeakMap<Container, readonly number[] | undefined>();
  readonly #listeners = new Set<() => void>();
  /** These are computed on demand after a change. */
  readonly #available = new Map<string, boolean>();
  #list: RunningContainer[] | undefined;
  #byPod: Map<string, Instance[]> | undefined;
  #usageStartMs = Number.POSITIVE_INFINITY;

  constructor({ objects, clock, random }: SimCluster, images: readonly ImageBehavior[]) {
    this.#objects = objects;
    this.#clock = clock;
    this.#images = images;
    this.#random = random.fork('containers');
    this.unusedImages = new Set(images);
    objects.onChange(({ object }) => RELEVANT_KINDS.includes(object.kind) && this.notifyChange());
  }

  /** The options that connect the runtime of a node. */
  runtimeOptions(node: () => SimNode): SimNodeOptions['runtime'] {
    return {
      describeImage: (reference) => {
        const pulled = this.#images.find(
          ({ image, namespace, selector, container }) =>
            (namespace ?? selector ?? container) === undefined && matchesImage(image, reference),
        );
        if (pulled) this.unusedImages.delete(pulled);
        return {
          pullMs: pulled?.pullTimeMs,
          pullError: () =>
            [...this.pullFaults].some((affects) => affects(node().name, reference)) ? 'other' : undefined,
          run: (config) => this.#create(node(), config, reference),
        };
      },
      onEvent: (event) => {
        if (event.type === 'started') this.#start(node(), event.id);
        else if (event.type === 'exited') this.#exit(event);
      },
    };
  }

  list(): readonly RunningContainer[] {
    this.#list ??= [...this.running.values()].map((one) =>
      Object.assign({ isServing: this.#outcomeOf(one) === 'ok' }, one.identity),
    );
    return this.#list;
  }

  isAvailable(service: string): boolean {
    if (!this.#available.has(service)) {
      // Services that depend on each other in a cycle are unavailable.
      this.#available.set(service, false);
      this.#available.set(service, this.#hasServingEndpoint(service));
    }
    return this.#available.get(service)!;
  }

  listeningPorts(pod: Pod, container: Container): readonly number[] | undefined {
    if (!this.#ports.has(container)) {
      const reference = imageReference(container.image ?? '') ?? '';
      this.#ports.set(container, behaviorOf(this.#images, reference, pod, container.name)?.ports);
    }
    return this.#ports.get(container);
  }

  /**
   * What a request to an endpoint gets now. Without `port`, which is a port of the Service, any port will do. Backends
   * outside the cluster are assumed to serve.
   */
  outcomeAt(service: Service, { targetRef, nodeName }: Endpoint, port?: number): RequestOutcome {
    if (targetRef?.kind !== 'Pod') return 'ok';
    if (nodeName !== undefined && this.#isIsolated(nodeName)) return 'unreachable';
    const instances = this.#instancesOf(targetRef.uid!);
    const pod = instances[0]?.pod;
    if (!pod) return 'refused';
    const open = reachablePorts(service, pod, (...container) => this.listeningPorts(...container));
    if (service.spec?.ports?.length && !open.some((one) => one.port === (port ?? one.port))) return 'refused';
    for (const { name } of pod.spec!.containers) {
      const instance = instances.find(({ identity }) => identity.name === name);
      const outcome = instance ? this.#outcomeOf(instance) : 'refused';
      if (outcome !== 'ok') return outcome;
    }
    return 'ok';
  }

  startOutage(outage: Outage): Heal {
    this.#outages.add(outage);
    this.notifyChange();
    return () => {
      this.#outages.delete(outage);
      this.notifyChange();
    };
  }

  hasOutage(service: string): boolean {
    return [...this.#outages].some((outage) => outage.service === service);
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  notifyChange(): void {
    this.#list = undefined;
    this.#byPod = undefined;
    this.#available.clear();
    for (const listener of this.#listeners) listener();
  }

  #create(node: SimNode, config: ContainerConfig, reference: string): SimulatedRun {
    const { name, labels = {} } = config;
    const label = (field: string): string => labels[`io.kubernetes.pod.${field}`]!;
    const pod = this.#objects.get('Pod', `${label('namespace')}/${label('name')}`)?.object;
    const spec = allContainersOf(pod?.spec).find((one) => one.name === name);
    const found = behaviorOf(this.#images, reference, pod, name);
    if (found) this.unusedImages.delete(found);
    const behavior: Instance['behavior'] = found ?? {};
    const outOfMemory = outOfMemoryExit(behavior, spec);
    const controller = pod && this.#objects.controllersOf(pod).at(-1);
    const instance: Instance = {
      identity: {
        node: node.name,
        namespace: label('namespace'),
        pod: label('name'),
        podUid: label('uid'),
        name,
        image: spec?.image ?? reference,
      },
      node,
      pod,
      workload: controller && labelOf(controller),
      behavior,
      isOutOfMemory: outOfMemory !== undefined,
      startedAt: 0,
      phase: 'starting',
    };
    this.#created.set(config, instance);
    const probed = {
      pod,
      spec,
      behavior,
      health: (handler: ProbeBehavior) => this.#health(instance, handler),
    };
    const { shutdownDelayMs = 0, shutdownTimeMs = 0, dependsOn } = behavior;
    return {
      serve: (request) => answerRequest(probed, request),
      exec: (command) => answerCommand(probed, command),
      usage: behavior.usage && (() => this.#usageOf(instance)),
      termMs: Math.max(shutdownDelayMs, shutdownTimeMs),
      onTerm: () => {
        instance.isStopping = true;
        this.#enter(instance, 'closed', shutdownDelayMs);
      },
      ...(outOfMemory ??
        exitOf(behavior, { pod, name, hasDependencies: this.#areAvailable(dependsOn) }, this.#random)),
    };
  }

  /** Call it at the start of the fault phase, from which the periods of `usage` count. */
  startUsage(): void {
    this.#usageStartMs = this.#clock.monotonic();
  }

  #usageOf({ behavior, workload, identity }: Instance): ReturnType<typeof usageAt> {
    const peers = [...this.running.values()].filter(
      (one) => workload && one.workload === workload && one.identity.name === identity.name,
    );
    return usageAt(behavior.usage!, this.#clock.monotonic() - this.#usageStartMs, peers.length || 1);
  }

  #start(node: SimNode, id: string): void {
    const container = node.runtime.runningContainers().find(({ definition: created }) => created.id === id);
    // The runtime also reports the start of sandboxes.
    if (!container) return;
    const instance = this.#created.get(container.definition.config)!;
    instance.startedAt = this.#clock.monotonic();
    this.running.set(id, instance);
    if (!instance.isOutOfMemory) this.#enter(instance, 'started', instance.behavior.startTimeMs ?? 0);
    this.notifyChange();
  }

  #enter(instance: Instance, phase: Instance['phase'], afterMs: number): void {
    const enter = (): void => {
      if (instance.phase !== 'closed') instance.phase = phase;
      this.notifyChange();
    };
    if (afterMs > 0) instance.node.clock.after(afterMs, enter);
    else enter();
  }

  #exit({ id, exitCode = 0 }: RuntimeEvent & { type: 'exited' }): void {
    const instance = this.running.get(id);
    if (!instance) return;
    this.running.delete(id);
    const { namespace, pod, name: container } = instance.identity;
    const exit = { atMs: this.#clock.monotonic(), pod: `${namespace}/${pod}`, container, exitCode };
    const isKilled = instance.isOutOfMemory && exitCode === SIGKILL_EXIT_CODE;
    if (this.exits.length < MAX_EXITS) {
      this.exits.push(isKilled ? { ...exit, reason: 'OOMKilled' } : exit);
      const { uid, deletionTimestamp } = this.#objects.get('Pod', exit.pod)?.object.metadata ?? {};
      const isLive = uid === instance.identity.podUid && !deletionTimestamp;
      if (isLive && (isKilled || (instance.isStopping && !instance.isDisturbed)))
        this.suspects.push(instance);
    }
    this.notifyChange();
  }

  #health(instance: Instance, handler: ProbeBehavior): Health {
    const { identity, phase, startedAt, behavior } = instance;
    if (this.#isCutOff(identity) || [...this.probeFaults].some((affects) => affects(identity))) {
      instance.isDisturbed = true;
      return 'down';
    }
    const { startTimeMs, dependsOn = behavior.dependsOn, needsQuorum, fails } = handler;
    const isUp =
      startTimeMs === undefined ? phase === 'started' : this.#clock.monotonic() - startedAt >= startTimeMs;
    if (!isUp || phase === 'closed') return 'down';
    if (fails) return 'failing';
    if (this.#areAvailable(dependsOn) && (!needsQuorum || this.#hasQuorum(instance))) return 'ok';
    instance.isDisturbed = true;
    return 'failing';
  }

  #outcomeOf(instance: Instance): RequestOutcome {
    if (this.#isIsolated(instance.node.name) || this.#isCutOff(instance.identity)) return 'unreachable';
    if (instance.phase !== 'started') return 'refused';
    return this.#areAvailable(instance.behavior.dependsOn) && this.#hasQuorum(instance) ? 'ok' : 'error';
  }

  #areAvailable(services: readonly string[] = []): boolean {
    return services.every((service) => this.isAvailable(service));
  }

  /** The members on an isolated node see only each other. */
  #hasQuorum({ behavior: { quorum }, workload, identity, node }: Instance): boolean {
    if (quorum === undefined) return true;
    const isMember = (other: Instance): boolean =>
      other.workload === workload &&
      other.identity.name === identity.name &&
      other.phase === 'started' &&
      !this.#isCutOff(other.identity) &&
      (other.node === node || !(this.#isIsolated(other.node.name) || this.#isIsolated(node.name)));
    return [...this.running.values()].filter(isMember).length >= quorum;
  }

  #isCutOff({ podUid }: Instance['identity']): boolean {
    return this.#outages.size > 0 && [...this.#outages].some((outage) => outage.podUid === podUid);
  }

  #isIsolated(node: string): boolean {
    return this.isolations.size > 0 && [...this.isolations].some((affects) => affects(node));
  }

  #instancesOf(podUid: string): readonly Instance[] {
    if (!this.#byPod) {
      this.#byPod = new Map();
      for (const one of this.running.values())
        this.#byPod.set(one.identity.podUid, [...(this.#byPod.get(one.identity.podUid) ?? []), one]);
    }
    return this.#byPod.get(podUid) ?? [];
  }

  #hasServingEndpoint(path: string): boolean {
    const service = this.#objects.get('Service', path)?.object;
    if (!service || this.hasOutage(path)) return false;
    if (service.spec?.type === 'ExternalName') return true;
    const { namespace = '', name } = service.metadata;
    return this.#objects
      .list('EndpointSlice')
      .filter(({ metadata }) => metadata.namespace === namespace && metadata.labels?.[SERVICE_NAME] === name)
      .flatMap(({ endpoints }) => endpoints ?? [])
      .some((endpoint) => endpoint.conditions?.ready !== false && this.outcomeAt(service, endpoint) === 'ok');
  }
}
