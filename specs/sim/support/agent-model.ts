// A minimal model of a node's agent that implements only its protocol: it reserves resources, runs and stops
// containers, retries reports until they are acknowledged, and recovers its containers after a crash. It replaces the
// real agent in seeds that test the kernel and the Pod actor. The containers, fences and counters that survive a crash
// are in the Machine.

import { podRequestsOf } from '../../../actors/pod/requests.ts';
import { KERNEL_LIMITS } from '../../../actors/resources/index.ts';
import { Router } from '../../../actors/runtime/index.ts';
import type { SimProcess } from '../../../lab/sim/process.ts';
import { decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { Message, Subscription, Timer } from '../../../messaging/ports.ts';
import { parseNodeVerb, type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { Offer, ReportAnswer, Run, Stop } from '../../../schemas/protocols/node.ts';

export interface ModelPod {
  readonly uid: string;
  readonly namespace: string;
  readonly name: string;
  readonly cpuMillis: number;
  state: 'starting' | 'running' | 'stopping';
}

/** The state of a machine that survives agent restarts. */
export class ModelMachine {
  readonly node: string;
  readonly cpuMillis: number;
  readonly pods = new Map<string, ModelPod>();
  /** The highest fence seen, by uid. */
  readonly fences = new Map<string, number>();
  counter = 0;

  constructor(node: string, cpuMillis: number) {
    this.node = node;
    this.cpuMillis = cpuMillis;
  }

  get usedMillis(): number {
    let used = 0;
    for (const { cpuMillis } of this.pods.values()) used += cpuMillis;
    return used;
  }
}

/** Callbacks through which the invariants observe an agent. */
export interface AgentObserver {
  /** Called when the agent accepts a request. */
  accepted(
    node: string,
    verb: 'offer' | 'run' | 'stop',
    uid: string,
    key: string,
    fence: number,
    arrival?: number,
    machine?: string,
  ): void;
  started(machine: ModelMachine, pod: ModelPod): void;
}

export interface AgentModelOptions {
  readonly process: SimProcess;
  readonly cluster: string;
  readonly shards: number;
  readonly machine: ModelMachine;
  readonly reservationMs: number;
  /** Reports running pods as Ready. */
  readonly reportsReady?: boolean;
  readonly observer: AgentObserver;
}

const REPORT_RETRY_MS = 2_000;
const REGISTER_RETRY_MS = 3_000;
const HEARTBEAT_MS = 1_000;
const START_MS = 300;
/** Every pod is reported again this often, since a stop request may have been lost with the host that sent it. */
const CONFIRM_EVERY_HEARTBEATS = 30;

export class AgentModel {
  protected readonly options: AgentModelOptions;
  private readonly router: Router;
  private readonly subjects: Subjects;
  private readonly reservations = new Map<string, { cpuMillis: number; until: number }>();
  private readonly reporting = new Set<string>();
  private readonly dirty = new Set<string>();
  private mailbox: Subscription | undefined;
  private heartbeatTimer: Timer | undefined;
  private stopped = false;
  private heartbeats = 0;

  constructor(options: AgentModelOptions) {
    const { process, cluster, shards } = options;
    const { bus, clock, random } = process.world;
    this.options = options;
    this.subjects = subjectsOf(cluster);
    const limits = { ...KERNEL_LIMITS, shards };
    this.router = new Router({ bus, clock, subjects: this.subjects, limits, newId: () => random.uuid() });
  }

  start(): void {
    const { process, machine } = this.options;
    this.mailbox = process.world.bus.subscribe(this.subjects.nodeAll(machine.node), (message) =>
      this.receive(message),
    );
    this.sendHeartbeat();
    void this.register();
    for (const pod of machine.pods.values()) {
      if (pod.state === 'starting') this.launch(pod);
      if (pod.state === 'stopping') this.terminate(pod, 0);
      this.report(pod);
    }
  }

  stop(): void {
    this.stopped = true;
    this.mailbox?.unsubscribe();
    this.heartbeatTimer?.cancel();
  }

  private sendHeartbeat(): void {
    const { process, machine } = this.options;
    const { bus, clock } = process.world;
    bus.publish(this.subjects.beat(machine.node), encode({ node: machine.node }));
    this.heartbeatTimer = clock.after(HEARTBEAT_MS, () => this.sendHeartbeat());
    this.heartbeats += 1;
    if (this.heartbeats % CONFIRM_EVERY_HEARTBEATS === 0)
      for (const pod of machine.pods.values()) this.report(pod, false);
  }

  private async register(): Promise<void> {
    const { process, machine } = this.options;
    const id = { plural: 'nodes', namespace: '', name: machine.node };
    const body = { apiVersion: 'v1', kind: 'Node', metadata: { name: machine.node } };
    const capacity = { cpu: `${machine.cpuMillis}m`, memory: '8Gi', pods: '110' };
    const conditions = [{ type: 'Ready', status: 'True' }];
    const status = { capacity: capacity, allocatable: capacity, conditions };
    const from = `node/${machine.node}`;
    while (!this.stopped) {
      try {
        await this.router.ask(id, { type: 'object.apply', body }, { from });
        await this.router.ask(id, { type: 'node.described', status }, { from });
        return;
      } catch {
        await process.clock.sleep(REGISTER_RETRY_MS);
      }
    }
  }

  private receive(message: Message): void {
    try {
      message.respond(encode(this.handleRequest(parseNodeVerb(message.subject), decode(message.data))));
    } catch (error) {
      respondError(message, error as TroupeError);
    }
  }

  private handleRequest(verb: string, body: unknown): object {
    if (verb === 'offer') return this.handleOffer(body as Offer);
    if (verb === 'run') return this.run(body as Run);
    return this.stopPod(body as Stop);
  }

  private handleOffer({ uid, namespace, name, requests, fence }: Offer): object {
    this.options.observer.accepted(
      this.options.machine.node,
      'offer',
      uid,
      `pods.${namespace}.${name}`,
      fence,
    );
    if (!this.options.machine.pods.has(uid)) {
      if (this.free(uid) < requests.cpuMillis) return { granted: false, reason: 'Insufficient cpu' };
      const until = this.options.process.clock.monotonic() + this.options.reservationMs;
      this.reservations.set(uid, { cpuMillis: requests.cpuMillis, until });
    }
    return { granted: true };
  }

  private run({ pod, fence }: Run): object {
    const { machine, observer } = this.options;
    const object = pod as unknown as Pod;
    const { namespace = '', name, uid = '' } = object.metadata;
    this.checkFence(uid, fence);
    const known = machine.pods.get(uid);
    if (known) {
      this.report(known);
      return { accepted: true, gone: false };
    }
    observer.accepted(machine.node, 'run', uid, `pods.${namespace}.${name}`, fence);
    const { cpuMillis } = podRequestsOf(object);
    if (this.free(uid) < cpuMillis) throw new TroupeError('REFUSED', 'Insufficient cpu');
    this.reservations.delete(uid);
    const running: ModelPod = { uid, namespace, name, cpuMillis, state: 'starting' };
    machine.pods.set(uid, running);
    this.launch(running);
    this.report(running);
    return { accepted: true, gone: false };
  }

  private stopPod({ uid, namespace, name, graceSeconds, fence }: Stop): object {
    const { machine, observer } = this.options;
    this.checkFence(uid, fence);
    observer.accepted(machine.node, 'stop', uid, `pods.${namespace}.${name}`, fence);
    this.reservations.delete(uid);
    const pod = machine.pods.get(uid);
    if (pod && pod.state !== 'stopping') this.terminate(pod, graceSeconds * 1_000);
    return { accepted: true, gone: pod === undefined };
  }

  /** The CPU that is neither used nor reserved for another pod. */
  private free(uid: string): number {
    const { machine, process } = this.options;
    let free = machine.cpuMillis - machine.usedMillis;
    for (const [other, reservation] of this.reservations) {
      if (reservation.until <= process.clock.monotonic()) this.reservations.delete(other);
      else if (other !== uid) free -= reservation.cpuMillis;
    }
    return free;
  }

  protected checkFence(uid: string, fence: number): void {
    const { fences } = this.options.machine;
    const seen = fences.get(uid) ?? 0;
    if (fence < seen) throw new TroupeError('STALE_FENCE', `order from revision ${fence}, after ${seen}`);
    fences.set(uid, fence);
  }

  private launch(pod: ModelPod): void {
    const { process, machine, observer } = this.options;
    process.clock.after(START_MS, () => {
      if (this.stopped || pod.state !== 'starting' || machine.pods.get(pod.uid) !== pod) return;
      pod.state = 'running';
      observer.started(machine, pod);
      this.report(pod);
    });
  }

  private terminate(pod: ModelPod, graceMs: number): void {
    const { process, machine } = this.options;
    pod.state = 'stopping';
    process.clock.after(process.world.random.next() * graceMs, () => {
      if (machine.pods.get(pod.uid) !== pod) return;
      machine.pods.delete(pod.uid);
      this.report(pod);
    });
  }

  /**
   * Reports the pod's status to its actor until it is acknowledged, then reports any changes made in the meantime. An
   * unchanged status keeps its counter, so it causes no write, and the reply shows whether the pod is still bound here.
   */
  private report(pod: ModelPod, hasChanged = true): void {
    if (hasChanged) this.options.machine.counter += 1;
    this.dirty.add(pod.uid);
    if (!this.reporting.has(pod.uid)) void this.keepReporting(pod);
  }

  private async keepReporting(pod: ModelPod): Promise<void> {
    const { process, machine } = this.options;
    const { uid, namespace, name } = pod;
    this.reporting.add(uid);
    while (this.dirty.delete(uid) && !this.stopped) {
      const gone = machine.pods.get(uid) !== pod;
      const isRunning = !gone && pod.state !== 'starting';
      const isReady = isRunning && this.options.reportsReady;
      const status = {
        phase: isRunning ? 'Running' : 'Pending',
        ...(isReady && { conditions: [{ type: 'Ready', status: 'True' }] }),
      };
      const event = {
        type: 'node.reported',
        node: machine.node,
        uid,
        counter: machine.counter,
        status,
        gone,
      };
      try {
        const sender = { from: `node/${machine.node}` };
        const { value } = await this.router.ask({ plural: 'pods', namespace, name }, event, sender);
        if ((value as ReportAnswer).unknown && !gone && pod.state !== 'stopping') this.terminate(pod, 0);
      } catch (error) {
        process.world.trace.log('info', 'not reported', { uid, message: String(error) });
        this.dirty.add(uid);
        await process.clock.sleep(REPORT_RETRY_MS);
      }
    }
    this.reporting.delete(uid);
  }
}
