// Implements the scenario engine's LabWorld on the lab's machines.

import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { LABEL } from '../../../actors/node/agent/scope.ts';
import { KERNEL_LIMITS } from '../../../actors/resources/index.ts';
import { preferredHost, View } from '../../../actors/runtime/index.ts';
import { Client } from '../../../client/index.ts';
import { type ConnectedWorld, connectWithContext } from '../../../daemon/connect.ts';
import { idOfKey, shardOf } from '../../../messaging/identity.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { gatewayAddress } from '../../../schemas/pod-gateway.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { hasCondition, ObjectIndex, pathOf } from '../../engine/objects.ts';
import { isTrafficFault } from '../../engine/targets.ts';
import type { Heal, Injection, LabWorld, RunningContainer, WorldFault } from '../../engine/world.ts';
import { hostNameOf, type LabPlan, labPaths, type MachinePlan, type MachineRole } from '../plan.ts';
import { resetConnections } from '../traffic/connection-reset.ts';
import { ExitWatch } from './exits.ts';
import { idleNodeWarning, wholeNodeWarning } from './idle-nodes.ts';
import { followLaterPods } from './later-pods.ts';
import type { Lease, LeaseClient } from './lease-client.ts';
import type { LeaseEffect } from './leases.ts';
import { NodeObserver } from './node-observer.ts';
import { probeOf, type ServiceProbe, selectsPod } from './service-probes.ts';
import { sparedVolumeWarnings } from './spared-volumes.ts';
import { faultsOfStep, trafficOf } from './step-faults.ts';

const CONNECT_MS = 30_000;

export class MachineWorld implements LabWorld, AsyncDisposable {
  readonly clock: Clock;
  readonly client: Client;
  readonly hosts: readonly string[];
  readonly prefersBusyNodes = true;
  readonly injectsTogether = true;
  readonly objects = new ObjectIndex();
  readonly exits: ExitWatch;
  readonly #plan: LabPlan;
  readonly #leases: LeaseClient;
  readonly #connection: ConnectedWorld;
  readonly #observers = new Map<string, NodeObserver>();
  readonly #listeners = new Set<() => void>();
  readonly #leasesByStep = new Map<string, Lease[]>();
  #view: View | undefined;

  static async open(
    plan: LabPlan,
    leases: LeaseClient,
    clock: Clock,
    signal: AbortSignal,
  ): Promise<MachineWorld> {
    const contextFile = labPaths(plan.directory).context;
    const options = {
      contextFile,
      name: 'troupe lab run',
      clock,
      trace: silentTrace,
      signal,
      withinMs: CONNECT_MS,
    };
    const world = new MachineWorld(plan, leases, await connectWithContext(options));
    try {
      await world.#observe();
      return world;
    } catch (error) {
      await world[Symbol.asyncDispose]();
      throw error;
    }
  }

  private constructor(plan: LabPlan, leases: LeaseClient, connection: ConnectedWorld) {
    this.#plan = plan;
    this.#leases = leases;
    this.#connection = connection;
    this.clock = connection.world.clock;
    this.client = new Client({ ...connection.world, cluster: plan.cluster });
    this.exits = new ExitWatch(this);
    this.hosts = this.#machines('host').map(hostNameOf);
  }

  containers(): RunningContainer[] {
    return [...this.#observers].flatMap(([node, { containers }]) =>
      containers.map(({ name, image, labels }) => {
        const [namespace, pod] = [labels[LABEL.podNamespace]!, labels[LABEL.podName]!];
        // containerd knows the image only by its digest.
        const spec = this.objects.get('Pod', `${namespace}/${pod}`)?.object?.spec;
        const named = spec?.containers.find((container) => container.name === name)?.image;
        return {
          node,
          namespace,
          pod,
          podUid: labels[LABEL.podUid]!,
          name,
          image: named ?? image,
          isServing: this.#isReachable(node) && !this.#leases.isPodPaused(labels[LABEL.podUid]!),
        };
      }),
    );
  }

  isAvailable(name: string): boolean {
    const service = this.objects.get('Service', name)?.object;
    if (!service) return false;
    const probe = this.#probeOf(service);
    const responds = [...this.#observers].some(
      ([node, { respondingServices }]) => this.#isReachable(node) && respondingServices.includes(name),
    );
    if (probe && (!responds || probe.endpoints?.length === 0)) return false;
    return this.containers().some(({ isServing, namespace, pod }) => {
      const object = this.objects.get('Pod', `${namespace}/${pod}`)?.object;
      return isServing && object && selectsPod(service, object) && (probe || hasCondition(object, 'Ready'));
    });
  }

  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  hostOf(key: string): string | undefined {
    const live = this.#machines('host').filter(
      ({ name }) => !this.#leases.has(name, 'off', 'pause', 'cut', 'freeze', 'crash'),
    );
    return preferredHost(shardOf(idOfKey(key), KERNEL_LIMITS.shards), live.map(hostNameOf));
  }

  lease(node: string, durationMs: number): Promise<Heal> {
    return this.#leases.acquire([{ type: 'cordon', machine: node }], durationMs);
  }

  inject(fault: WorldFault, injection: Injection): Promise<Heal> {
    const warning = wholeNodeWarning(fault, injection, this.objects);
    if (warning) injection.gap(warning);
    return this.exits.during(fault, injection, () => this.#inject(fault, injection));
  }

  async #inject(fault: WorldFault, injection: Injection): Promise<Heal> {
    const { targets, durationMs, hit, warn, gap } = injection;
    if (fault.type === 'container-kill') {
      const pods = targets.flatMap((target) => (target.kind === 'Pod' ? target.pod : []));
      await Promise.all(pods.map((pod) => this.#killContainer(pod, fault.container, injection)));
      return () => {};
    }
    if (fault.type === 'connection-reset') {
      const traffic = trafficOf(fault, injection, this.#plan, this.objects);
      const count = await resetConnections(this.#plan, traffic, Object.values(this.#gateways()));
      if (count > 0) hit('reset connections', count);
      return () => {};
    }
    if (fault.type === 'clock-skew' && !['Node', 'Host'].includes(fault.target.kind))
      gap('does not change the clock of containers, only that of the agent. To test that, select the Node');
    if (['node-kill', 'disk-full', 'disk-stall'].includes(fault.type)) {
      const nodes = targets.map(({ name }) => name);
      for (const warning of sparedVolumeWarnings(nodes, this.objects)) gap(warning);
    }
    const idleWarning = idleNodeWarning(fault, injection, this.objects);
    const named = faultsOfStep(fault, injection, this.#plan, this.objects);
    const report = ({ hits, gaps, warnings }: LeaseEffect): void => {
      for (const [index, count] of hits.entries()) if (count > 0) hit(named[index]!.name, count);
      for (const text of gaps) gap(text);
      for (const text of warnings) warn(text);
    };
    const gateways = this.#gateways();
    const heal = await this.#leases.acquire(
      named.map((one) => (one.fault.type === 'traffic' ? { ...one.fault, gateways } : one.fault)),
      durationMs,
      report,
      'target' in fault && isTrafficFault(fault)
        ? (add) => followLaterPods(fault, injection, this.objects, add)
        : undefined,
    );
    this.#leasesByStep.set(fault.id, [...(this.#leasesByStep.get(fault.id) ?? []), heal]);
    if (fault.type === 'store-restart') await heal();
    if (!idleWarning) return heal;
    return () => {
      // A pod may have come to the node during the fault.
      if (idleNodeWarning(fault, injection, this.objects)) gap(idleWarning, 'idle-node');
      return heal();
    };
  }

  /** Whether a leased fault of the step has had a hit so far. */
  async hasHit(stepId: string): Promise<boolean> {
    for (const lease of this.#leasesByStep.get(stepId) ?? []) if (await lease.hasHit()) return true;
    return false;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const observer of this.#observers.values()) observer.stop();
    this.#view?.stop();
    this.exits.stop();
    await this.client.close();
    await this.#connection.nats.close();
  }

  #machines(role: MachineRole): MachinePlan[] {
    return this.#plan.machines.filter(({ roles }) => roles.includes(role));
  }

  /** By node, the address from which it sends probes. */
  #gateways(): Record<string, string> {
    return Object.fromEntries(
      this.objects
        .list('Node')
        .flatMap(({ metadata, spec }) =>
          spec?.podCIDR ? [[metadata.name, gatewayAddress(spec.podCIDR)]] : [],
        ),
    );
  }

  #isReachable(node: string): boolean {
    return !this.#leases.has(node, 'off', 'cut') && !this.#isPaused(node);
  }

  #isPaused(node: string): boolean {
    return this.#leases.has(node, 'pause') || this.#observers.get(node)?.isPausedByCommand === true;
  }

  #probeOf(service: Service): ServiceProbe | undefined {
    const isFrozen = ({ metadata, spec }: Pod) =>
      this.#leases.isPodPaused(metadata.uid!) || this.#isPaused(spec?.nodeName ?? '');
    return probeOf(service, this.objects, isFrozen);
  }

  /** Follows the store directly, because the API does not show actor states and is down when the hosts are. */
  async #observe(): Promise<void> {
    const { clock, objects } = this;
    const bucket = await this.#connection.world.store.bucket(bucketsOf(this.#plan.cluster).objects);
    this.#view = new View({ bucket, clock, trace: silentTrace, backlog: 1 });
    this.#view.onChange(({ key, now }) => {
      if (!now) return objects.delete(key);
      const { object, actor } = now.record;
      objects.set({ key, object, state: actor.value, quarantine: actor.quarantine?.message });
    });
    await this.#view.start();
    const services = () => objects.list('Service').flatMap((service) => this.#probeOf(service) ?? []);
    const onChange = (): void => {
      for (const listener of this.#listeners) listener();
    };
    for (const { name } of this.#machines('node')) {
      const directory = labPaths(this.#plan.directory).machine(name);
      const source = () => this.#gateways()[name];
      this.#observers.set(name, new NodeObserver({ directory, clock, services, source, onChange }));
    }
  }

  async #killContainer(pod: Pod, name: string | undefined, { hit }: Injection): Promise<void> {
    const node = pod.spec?.nodeName ?? '';
    const observer = this.#observers.get(node);
    if (!observer || this.#leases.has(node, 'off', 'pause')) return;
    const candidates = observer.containers.filter(
      (container) =>
        container.labels[LABEL.podUid] === pod.metadata.uid && (!name || container.name === name),
    );
    const kills = labPaths(this.#plan.directory).kills(node);
    mkdirSync(kills, { recursive: true });
    for (const container of candidates) {
      writeFileSync(join(kills, container.id), '');
      this.exits.expect(container.id);
      // Another fault may have removed the container or its node. In that case no hit is counted.
      await observer.runtime.stopContainer(container.id, 0).then(
        () => hit(`${pathOf(pod)}/${container.name}`),
        () => {},
      );
    }
  }
}
