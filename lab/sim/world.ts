// The simulated world of a scenario: production hosts and agents, the user's kinds, and simulated containers.
import { DEFINITIONS } from '../../actors/host.ts';
import { type EffectScope, isDurable, type PerformEffect } from '../../actors/machines/index.ts';
import type { ActorDefinition } from '../../actors/resources/index.ts';
import type { ActorRecord } from '../../actors/runtime/index.ts';
import type { ClusterStreams } from '../../library/cluster-streams.ts';
import { capacityOf } from '../../library/node-groups.ts';
import type { NetworkFaults } from '../../messaging/memory/index.ts';
import type { Entry, Timer } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { noEndpoints } from '../../schemas/service/backends.ts';
import type { Problem } from '../engine/check.ts';
import { StreamDeliveries } from '../engine/no-effect.ts';
import { hasCondition } from '../engine/objects.ts';
import { definitionsFor } from '../engine/request-outcomes.ts';
import type { Seed, ServiceMeasurement } from '../engine/result.ts';
import type { ListeningPorts } from '../engine/service-ports.ts';
import type { Heal, Injection, LabWorld, RunningContainer, WorldFault } from '../engine/world.ts';
import { withZones, ZONE_LABEL } from '../engine/zones.ts';
import { FIRST_RELEASE } from '../scenarios/kind-schema.ts';
import { appliedObjects, type NodeLayout, type Scenario } from '../scenarios/scenario.ts';
import { SimClients } from './clients.ts';
import { SimCluster } from './cluster.ts';
import { SimContainers } from './containers.ts';
import { SimEvents } from './events.ts';
import { injectFault } from './faults.ts';
import { SimHost } from './host.ts';
import { openStreams, restartWith } from './kind-steps.ts';
import { NetworkDisks, networkProvisioners } from './network-disks.ts';
import { SimNode } from './node.ts';
import { MAX_WORK_MS, OutsideWork } from './outside-work.ts';
import { type Profile, profileOf } from './profiles.ts';
import { isHeartbeat } from './trace.ts';

/** Fewer than in production, because every seed pays for leasing them. */
const SHARDS = 16;
const START_MS = 60_000;
const START_POLL_MS = 100;

/**
 * Latency is constant, so that messages keep their order as in NATS. Heartbeats, the most frequent messages, skip it to
 * avoid a timer each.
 */
const LATENCY: NetworkFaults = {
  onMessage: (_from, _to, subject) => (isHeartbeat(subject) ? 'deliver' : { delayMs: 0.5 }),
  onWrite: () => ({ delayMs: 1, replyDelayMs: 1 }),
};

export class SimWorld extends SimCluster implements LabWorld {
  readonly hosts: readonly string[];
  readonly simHosts: ReadonlyMap<string, SimHost>;
  readonly simNodes: ReadonlyMap<string, SimNode>;
  readonly runtimes: SimContainers;
  readonly events = new SimEvents(this);
  readonly warnings = new Set<string>();
  /** Why the run cannot be judged. */
  readonly gaps = new Set<string>();
  readonly work: OutsideWork = new OutsideWork(this, () => this.simHosts, this);
  streams: ClusterStreams | undefined;
  readonly deliveries: StreamDeliveries = new StreamDeliveries();
  readonly #releases: ReadonlyMap<string, readonly ActorDefinition[]>;
  readonly #ownKinds: ReadonlySet<string>;
  readonly #scenario: Scenario;
  readonly #profile: Profile;
  readonly #provisioners: readonly string[];
  #isSetUp = false;

  constructor(
    scenario: Scenario,
    seed: Seed,
    given: readonly ActorDefinition[] = [],
    manifests: readonly KubeObject[] = [],
    releases: Readonly<Record<string, readonly ActorDefinition[]>> = {},
  ) {
    const { cluster, images } = scenario;
    const definitions = [...given, ...definitionsFor(scenario)];
    super({
      seed,
      shards: SHARDS,
      skipIdleTime: cluster.skipIdleTime,
      recordsEvents: true,
      definitions: [...DEFINITIONS, ...definitions],
    });
    this.addLatency(LATENCY);
    this.#scenario = scenario;
    const later = Object.entries(releases).map(
      ([name, own]) => [name, [...own, ...definitionsFor(scenario)]] as const,
    );
    this.#releases = new Map([[FIRST_RELEASE, definitions], ...later]);
    this.#ownKinds = new Set([given, ...Object.values(releases)].flat().map(({ kind }) => kind.kind));
    this.#profile = profileOf(cluster);
    const classes = this.#profile.hasNetworkDisks ? [...manifests, ...appliedObjects(scenario.steps)] : [];
    this.#provisioners = networkProvisioners(classes);
    this.runtimes = new SimContainers(this, images);
    this.runtimes.onChange(() => this.timeline.idle.noteChange());
    this.hosts = Array.from({ length: cluster.hosts }, (_, index) => `h${index + 1}`);
    this.simHosts = new Map(this.hosts.map((name) => [name, this.#newHost(name, definitions)]));
    this.simNodes = new Map(
      withZones(cluster).map((layout, index) => [layout.name, this.#newNode(layout, index)]),
    );
  }

  /** Resolves when all hosts serve and all nodes are Ready. */
  async start(): Promise<void> {
    await this.openStore();
    this.streams = await openStreams(this, this.#scenario, [...this.#releases.values()].flat());
    const [hosts, nodes] = [[...this.simHosts.values()], [...this.simNodes.values()]];
    await this.#startAll(hosts, ({ running }) => running !== undefined);
    await this.#startAll(nodes, ({ name }) =>
      hasCondition(this.objects.get('Node', name)?.object ?? {}, 'Ready'),
    );
  }

  containers(): readonly RunningContainer[] {
    return this.runtimes.list();
  }

  isAvailable(service: string): boolean {
    return this.runtimes.isAvailable(service);
  }

  readonly listeningPorts: ListeningPorts = (pod, container) => this.runtimes.listeningPorts(pod, container);

  startClients(): () => ServiceMeasurement[] {
    const clients = new SimClients(this, this.#scenario, this.#profile.proxyDelayMs);
    this.#isSetUp = true;
    this.runtimes.startUsage();
    return () => clients.stop();
  }

  onChange(listener: () => void): () => void {
    return this.runtimes.onChange(listener);
  }

  inject(fault: WorldFault, injection: Injection): Heal {
    // A computer that is off misses only its own messages, and its agent resynchronizes when it starts.
    if (fault.type === 'node-kill') return injectFault(this, fault, injection);
    const noteHealed = this.timeline.idle.noteFault();
    const heal = injectFault(this, fault, injection);
    return () => {
      noteHealed();
      return heal();
    };
  }

  createsOnMessage(name: string): boolean {
    return [...this.#releases.values()]
      .flat()
      .filter(isDurable)
      .some(({ kind, initialSpec }) => kind.kind === name && initialSpec);
  }

  deploy(host: string, release: string): () => Problem | undefined {
    const definitions = this.#releases.get(release)!.map((one) => this.#traced(one, host));
    return restartWith(this.simHosts.get(host)!, definitions);
  }

  protected override onCommit(entry: Entry, record: ActorRecord | undefined): void {
    const before = this.objects.at(entry.key)?.state;
    super.onCommit(entry, record);
    if (record && this.#ownKinds.has(record.object.kind) && !sameJson(before, record.actor.value))
      this.work.noteTransition(entry.key, entry.revision, record.object);
  }

  observeAfter(ms: number, run: () => void): Timer {
    return this.clock.after(ms, run, 'observer');
  }

  async #startAll<T extends SimHost | SimNode>(members: T[], isUp: (member: T) => boolean): Promise<void> {
    for (const member of members) member.start();
    for (const member of members) {
      while (!isUp(member)) {
        if (member.exitReason) throw member.exitReason;
        if (this.timeline.elapsedMs > START_MS)
          throw new TroupeError('INVALID', `${member.machine} did not become ready: check spec.cluster`);
        await this.timeline.advance(START_POLL_MS);
      }
    }
  }

  #newHost(name: string, definitions: readonly ActorDefinition[]): SimHost {
    const host = new SimHost(
      this,
      name,
      definitions.map((one) => this.#traced(one, name)),
    );
    const { liveness, hasNetworkDisks, admission: extraPlugin } = this.#profile;
    host.settings = { ...host.settings, liveness, extraPlugin, defaultStorageClass: !hasNetworkDisks };
    host.outside = {
      simulatedCallError: (service) => this.#webhookError(service),
      simulateInvocation: this.work.simulatorFor(name),
      onStreamDelivery: (delivery) => this.deliveries.add(delivery),
    };
    return host;
  }

  /**
   * A webhook is assumed to be up during setup, where the order of installation is unknown, and if the manifests do not
   * contain its Service with a selector.
   */
  #webhookError({ namespace, name }: { namespace: string; name: string }): string | undefined {
    const path = `${namespace}/${name}`;
    const isModelled =
      this.objects.get('Service', path)?.object.spec?.selector || this.runtimes.hasOutage(path);
    return this.#isSetUp && isModelled && !this.isAvailable(path) ? noEndpoints(name).message : undefined;
  }

  #newNode(layout: NodeLayout, index: number): SimNode {
    const { name, labels } = layout;
    const capacity = capacityOf(layout);
    const runtime = this.runtimes.runtimeOptions(() => node);
    const node: SimNode = new SimNode(this, {
      name,
      address: `192.0.2.${index + 1}`,
      agent: { capacity, labels, limits: this.#profile.agentLimits },
      runtime,
      wrapStorage: (local, clock) =>
        new NetworkDisks({
          local,
          clock,
          provisioners: this.#provisioners,
          mountsAll: this.#profile.hasNetworkDisks,
          zone: labels?.[ZONE_LABEL],
        }),
      eventRecorder: (world) => this.events.recorderFor(name, world),
    });
    return node;
  }

  /**
   * Reports an effect that has sent no request and is still pending after its instant, since it must be waiting for
   * something outside the simulation.
   */
  #detectRealWait<T>(
    name: string,
    scope: EffectScope,
    perform: (scope: EffectScope) => Promise<T>,
  ): Promise<T> {
    const advice = 'Virtual time does not wait for real timers or I/O: replace them with a fake';
    const timer = this.clock.after(1, () =>
      this.gaps.add(`effect ${name} of ${scope.object.kind} waits outside the simulation. ${advice}`),
    );
    const ask: EffectScope['ask'] = (...request) => {
      timer.cancel();
      return scope.ask(...request);
    };
    return perform({ ...scope, ask }).finally(() => timer.cancel());
  }

  #traced(definition: ActorDefinition, host: string): ActorDefinition {
    const random = this.random.fork(`effects ${host} ${definition.kind.plural}`);
    const traced =
      (name: string, perform: PerformEffect): PerformEffect =>
      async (params, scope) => {
        const result = this.#detectRealWait(name, scope, (watched) => perform(params, watched));
        this.trace.effect(
          host,
          scope.object,
          name,
          await result.then((event) => JSON.stringify([params, event]), String),
        );
        await result.then(
          () => this.work.noteEffect(host, scope.object, name, JSON.stringify(params) ?? ''),
          () => {},
        );
        await scope.world.clock.sleep(1 + random.below(MAX_WORK_MS));
        return result;
      };
    const effects = Object.entries(definition.effects).map(([name, perform]) => [
      name,
      traced(name, perform),
    ]);
    return { ...definition, effects: Object.fromEntries(effects) };
  }
}
