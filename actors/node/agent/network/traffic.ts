// What a node does for packets and names: routes to other nodes' pods, rules for Services, a name server, Services as
// NATS subjects. Puts the parts together, each where the machine has what it needs; each is in a file of its own.
import { NO_BALANCING } from '../../../../schemas/node.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { gatewayAddress } from '../../drivers/network/gateway.ts';
import type { Arrivals } from '../../ports/arrivals.ts';
import type { AgentOptions } from '../agent-options.ts';
import type { Wire } from '../api/wire.ts';
import type { SandboxFound } from '../pod/events.ts';
import type { Roster } from '../pod/roster.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { ServingCondition } from '../registration/registration.ts';
import type { NodeScope } from '../scope.ts';
import { NameServer } from './dns/name-server.ts';
import { HealthChecks } from './health/checks.ts';
import { ServiceSubjects } from './nats-proxy/subjects.ts';
import { Peers } from './peers.ts';
import { PolicyEnforcer } from './policy/enforcer.ts';
import { Announcer } from './proxy/announcer.ts';
import { untilTaken } from './proxy/arrivals.ts';
import { Drain } from './proxy/drain.ts';
import { OwnZone } from './proxy/own-zone.ts';
import { ServiceProxy } from './proxy/proxy.ts';

export interface TrafficOptions {
  readonly scope: NodeScope;
  readonly wire: Wire;
  readonly given: Pick<
    AgentOptions,
    | 'world'
    | 'routes'
    | 'packets'
    | 'firewall'
    | 'arrivals'
    | 'addressesHeld'
    | 'names'
    | 'requests'
    | 'health'
    | 'apiRelay'
  >;
  readonly roster: Roster;
  /** Why the machine fails to do something for Services; undefined: it does not. */
  readonly onTrouble: (type: ServingCondition, trouble: string | undefined) => void;
}

export class Traffic {
  private readonly scope: NodeScope;
  private readonly arrivals: Arrivals | undefined;
  private readonly apiRelay: AgentOptions['apiRelay'];
  private readonly peers: Peers | undefined;
  private readonly proxy: ServiceProxy | undefined;
  private readonly policies: PolicyEnforcer | undefined;
  private readonly zone: OwnZone;
  private readonly drain: Drain | undefined;
  private readonly announcer: Announcer | undefined;
  private readonly names: NameServer | undefined;
  private readonly subjects: ServiceSubjects | undefined;
  private readonly health: HealthChecks | undefined;

  constructor({ scope, wire, given, roster, onTrouble }: TrafficOptions) {
    const { world, routes, packets, addressesHeld, names, requests, health } = given;
    this.scope = scope;
    this.arrivals = given.arrivals;
    this.apiRelay = given.apiRelay;
    const { node, hostIP: address, services, files, limits, trace, note } = scope;
    const { bus, clock, random } = world;
    const shared = { node, address, wire, bus, clock, random, trace, note, limits };
    this.zone = new OwnZone({ files, trace, onChange: (zone) => this.proxy?.place(zone) });
    this.peers = routes && new Peers({ ...shared, routes, onZone: (zone) => this.zone.learn(zone) });
    this.proxy =
      packets &&
      new ServiceProxy({
        scope,
        rules: packets,
        onTrouble: (trouble) => onTrouble('ServicesUnavailable', trouble),
      });
    const { peers, proxy } = this;
    this.drain =
      peers &&
      new Drain({
        ...shared,
        subjects: wire.subjects,
        services,
        others: () => peers.present(),
        // Who leads no packets has nothing to wait for.
        settled: async () => proxy?.settled(),
      });
    this.announcer =
      addressesHeld &&
      new Announcer({
        scope,
        bus,
        addresses: addressesHeld,
        onTrouble: (trouble) => onTrouble(NO_BALANCING, trouble),
      });
    this.names = names && new NameServer(scope, random, names);
    const { firewall } = given;
    this.policies =
      firewall &&
      new PolicyEnforcer({
        scope,
        wire,
        bus,
        roster,
        firewall,
        onTrouble: (trouble) => onTrouble('NetworkPolicyUnavailable', trouble),
      });
    const addressOf = (uid: string) => roster.worker(uid)?.status().podIP;
    const serving = { world, subjects: wire.subjects, node, services, addressOf, limits };
    this.subjects = requests && new ServiceSubjects({ ...serving, requests });
    this.health = health && new HealthChecks(scope, health);
  }

  /** The name servers that pods are told. */
  get servers(): readonly string[] {
    return this.names?.servers ?? [];
  }

  protect(worker: PodWorker): Promise<void> | undefined {
    return this.policies?.protect(worker);
  }

  start(adopted: Promise<void>): void {
    this.policies?.start(adopted);
    this.subjects?.start();
    this.health?.start();
    this.drain?.start();
    void this.announcer?.start();
  }

  /** The network for pods of this range is there; pods are not yet. */
  async open(podCIDR: string): Promise<void> {
    await this.zone.recall();
    const relay = await this.apiRelay?.open(podCIDR).catch((error: unknown) => {
      this.scope.trace.log('warn', 'cannot relay the Kubernetes API to pods', { error: String(error) });
      return undefined;
    });
    if (this.scope.signal.aborted) this.apiRelay?.close();
    this.proxy?.open(podCIDR, relay);
    await this.names?.open(gatewayAddress(podCIDR));
  }

  /** Pods can get addresses: others are to be reached. */
  route(podCIDR: string): void {
    this.peers?.start(podCIDR);
  }

  hurry(): void {
    this.peers?.hurry();
  }

  /** Resolves when nobody leads anything new to the pod and it has taken what was, at the latest after so long. */
  async leave({ metadata, spec }: Pod, sandbox: SandboxFound | undefined, mostMs: number): Promise<void> {
    const { clock, limits, signal } = this.scope;
    const until = clock.monotonic() + mostMs;
    const isServing = await this.drain?.leave(metadata.namespace ?? 'default', metadata.uid!, mostMs);
    const { ips: [ip] = [], pid } = sandbox ?? {};
    // What waits on the node's own network may be for others.
    if (!isServing || !this.arrivals || !ip || !pid || spec?.hostNetwork) return;
    const leftMs = Math.min(until - clock.monotonic(), limits.takeMs);
    await untilTaken(this.arrivals, { ip, pid }, { clock, mostMs: leftMs, signal });
  }

  /** Pods that end from now on end without the cluster's knowing: nobody is asked to leave them. */
  hush(): void {
    this.drain?.stop();
  }

  /** What the kernel does goes on. */
  async stop(): Promise<void> {
    this.subjects?.stop();
    this.peers?.stop();
    this.proxy?.stop();
    this.apiRelay?.close();
    this.announcer?.stop();
    await Promise.all([this.names?.stop(), this.health?.stop()]);
  }
}
