// A fake control plane for specs of the agent alone. It serves the API and the Node and Pod mailboxes on the memory
// network, and records the messages that it receives.

import { type AgentOptions, startAgent } from '../../actors/node/agent/agent.ts';
import type { Runtime } from '../../actors/node/ports/runtime.ts';
import { MemoryFiles } from '../../drivers/files/memory.ts';
import { SimulatedRuntime, type SimulatedRuntimeOptions } from '../../drivers/simulated/runtime.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { MemoryVolumes } from '../../drivers/volumes/memory.ts';
import { decode, decodeReply, encode, respondError } from '../../messaging/envelope.ts';
import type { MessageFate } from '../../messaging/memory/faults.ts';
import { ManualClock } from '../../messaging/memory/manual-clock.ts';
import { memoryNetwork } from '../../messaging/memory/network.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import type { Bus, Clock, Message, World } from '../../messaging/ports.ts';
import {
  type ByteStream,
  openStream,
  STREAM_CHANNELS,
  type StreamVerb,
} from '../../messaging/stream/index.ts';
import { parseApi, parseMailboxSubject, subjectsOf } from '../../messaging/subjects.ts';
import { silentTrace } from '../../messaging/system/trace.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PodStatus } from '../../schemas/pod/pod-status.ts';
import type { NodeReported } from '../../schemas/protocols/node.ts';

export const CLUSTER = 'dev';
export const NODE = 'n1';

export interface Report extends Omit<NodeReported, 'status'> {
  readonly status: PodStatus;
  readonly at: number;
}

/** Returns the mailbox's reply to a status report, or undefined to send no reply. */
export type Acknowledge = (report: Report) => { accepted: boolean; unknown: boolean } | undefined;

const KINDS = {
  configmaps: 'ConfigMap',
  secrets: 'Secret',
  pods: 'Pod',
  csidrivers: 'CSIDriver',
  csinodes: 'CSINode',
  persistentvolumeclaims: 'PersistentVolumeClaim',
  persistentvolumes: 'PersistentVolume',
} as const;

export class FakeHost {
  readonly bus: Bus;
  readonly reports: Report[] = [];
  readonly nodes: any[] = [];
  readonly nodeReports: any[] = [];
  readonly nameRequests: any[] = [];
  readonly heartbeats: any[] = [];
  readonly facts: any[] = [];
  /** The pods and nodes that `list` returns. Default: the pods that it has sent to the agent, and not stopped. */
  podList: unknown[] | undefined;
  private readonly bound = new Map<string | undefined, Pod>();
  nodeList: unknown[] = [];
  /** ConfigMaps and Secrets by `plural/name`, all in the namespace `default`. */
  private readonly objects = new Map<string, object>();
  /** Services and EndpointSlices by `plural/namespace/name`, and the open watches on them. */
  private readonly serviceObjects = new Map<string, KubeObject>();
  private readonly watches: { message: Message; plural: string }[] = [];
  /** If true, watch requests get no reply. */
  isUnresponsive = false;
  podCIDR: string | undefined = '10.244.1.0/24';
  acknowledge: Acknowledge = () => ({ accepted: true, unknown: false });
  /** Returns the reply to a machine that claims the node name. */
  grant: (claim: any) => { granted: boolean; epoch?: number; holder?: string } = () => ({
    granted: true,
    epoch: 1,
  });
  /** Messages sent to PersistentVolumes, and the function that replies to their attach requests. */
  readonly volumes: any[] = [];
  attachReply: (attachRequest: any) => object | undefined = () => ({ granted: true });
  private readonly subjects = subjectsOf(CLUSTER);
  private readonly clock: Clock;
  private fence = 100;
  private issuedTokens = 0;
  private version = 0;

  constructor(bus: Bus, clock: Clock) {
    this.bus = bus;
    this.clock = clock;
    bus.subscribe(this.subjects.fromNodes.api, (message) => this.handleApi(message));
    bus.subscribe(`${this.subjects.root}.from.*.mail.>`, (message) => this.handleMailbox(message));
    for (const subject of [this.subjects.facts(), this.subjects.fromNodes.facts]) {
      bus.subscribe(subject, ({ data }) => this.facts.push(decode(data)));
    }
    bus.subscribe(this.subjects.beats, ({ data }) => this.heartbeats.push(decode(data)));
  }

  async request(verb: string, body: object, node = NODE): Promise<any> {
    return decodeReply(
      await this.bus.request(this.subjects.node(node, verb), encode(body), { timeoutMs: 5_000 }),
    );
  }

  run(pod: Pod, fence = this.nextFence()): Promise<any> {
    this.bound.set(pod.metadata.uid, pod);
    return this.request('run', { pod, fence });
  }

  stop(pod: Pod, graceSeconds = 30, fence = this.nextFence()): Promise<any> {
    const { uid, name, namespace } = pod.metadata;
    this.bound.delete(uid);
    return this.request('stop', { uid, name, namespace, graceSeconds, fence });
  }

  /** Reads a whole log. */
  async logs(request: object, node = NODE): Promise<string> {
    let text = '';
    for await (const bytes of this.logChunks(request, node)) text += new TextDecoder().decode(bytes);
    return text;
  }

  /** Yields a log in chunks as they arrive. */
  async *logChunks(request: object, node = NODE): AsyncGenerator<Uint8Array> {
    const stream = await this.open('logs', request, node);
    try {
      yield* stream.read('log');
      await stream.done;
    } finally {
      stream.cancel();
    }
  }

  /** Opens a stream to the node, as the API service does for a client. */
  open(verb: StreamVerb, request: object, node = NODE, headers = {}): Promise<ByteStream> {
    return openStream({
      bus: this.bus,
      clock: this.clock,
      subject: this.subjects.node(node, verb),
      data: encode(request),
      headers,
      incoming: STREAM_CHANNELS[verb].down,
      outgoing: STREAM_CHANNELS[verb].up,
      peer: 'the node',
    });
  }

  /** Creates or updates a ConfigMap or Secret. With `skipsFact`, no fact is published. */
  put(plural: keyof typeof KINDS, name: string, object: object, skipsFact = false): void {
    this.version += 1;
    const { metadata: more, ...rest } = object as { metadata?: object };
    const metadata = { name, namespace: 'default', resourceVersion: String(this.version), ...more };
    this.objects.set(`${plural}/${name}`, { apiVersion: 'v1', kind: KINDS[plural], metadata, ...rest });
    if (!skipsFact) this.publishChanged(plural, name);
  }

  drop(plural: keyof typeof KINDS, name: string): void {
    this.objects.delete(`${plural}/${name}`);
    this.publishChanged(plural, name);
  }

  nextFence(): number {
    this.fence += 1;
    return this.fence;
  }

  reportsOf(name: string): Report[] {
    return this.reports.filter((report) => report.uid === `uid-${name}`);
  }

  lastReportOf(name: string): Report {
    const report = this.reportsOf(name).at(-1);
    if (!report) throw new Error(`nothing was reported of ${name}`);
    return report;
  }

  private publishChanged(plural: string, name: string): void {
    this.bus.publish(this.subjects.fact({ plural, namespace: 'default', name }, 'changed'), encode({}));
  }

  /** Creates, updates or deletes a Service or EndpointSlice. The namespace defaults to `default`. */
  setServiceObject(object: KubeObject, type: 'ADDED' | 'DELETED' = 'ADDED'): void {
    this.version += 1;
    const plural = object.kind === 'Service' ? 'services' : 'endpointslices';
    const metadata = { namespace: 'default', ...object.metadata, resourceVersion: String(this.version) };
    const shown = { ...object, metadata };
    const key = `${plural}/${metadata.namespace}/${metadata.name}`;
    if (type === 'ADDED') this.serviceObjects.set(key, shown);
    else this.serviceObjects.delete(key);
    for (const watch of this.watches) {
      if (watch.plural === plural) watch.message.respond(encode({ type, object: shown }));
    }
  }

  private watch(message: Message, plural: string): void {
    for (const [key, object] of this.serviceObjects) {
      if (key.startsWith(`${plural}/`)) message.respond(encode({ type: 'ADDED', object }));
    }
    const annotations = { 'k8s.io/initial-events-end': 'true' };
    const metadata = { resourceVersion: String(this.version), annotations };
    message.respond(encode({ type: 'BOOKMARK', object: { metadata } }));
    this.watches.push({ message, plural });
  }

  private handleApi(message: Message): void {
    const { verb, plural } = parseApi(message.subject);
    if (verb === 'watch') {
      if (this.isUnresponsive) return;
      this.watch(message, plural);
      return;
    }
    try {
      message.respond(encode(this.apiReply(message)));
    } catch (error) {
      respondError(message, error as TroupeError);
    }
  }

  private apiReply(message: Message): object {
    const { verb, plural, name } = parseApi(message.subject);
    if (plural === 'nodes' && verb === 'apply') {
      const node: any = decode(message.data);
      this.nodes.push(node);
      return { ...node, spec: { ...node.spec, podCIDR: this.podCIDR } };
    }
    if (plural === 'nodes' && verb === 'get')
      return { ...this.nodes.at(-1), spec: { podCIDR: this.podCIDR } };
    if (plural === 'nodes' && verb === 'list') return { metadata: {}, items: this.nodeList };
    if (plural === 'pods' && verb === 'list') {
      const items = this.podList ?? [...this.bound.values()];
      return { apiVersion: 'v1', kind: 'PodList', metadata: { resourceVersion: '1' }, items };
    }
    if (plural === 'csinodes' && verb === 'create') return decode(message.data) as object;
    if (verb === 'token') {
      this.issuedTokens += 1;
      return { ...(decode(message.data) as object), status: { token: `token-${this.issuedTokens}` } };
    }
    if (verb === 'get' && plural in KINDS) {
      const object = this.objects.get(`${plural}/${name}`);
      if (object) return object;
      throw new TroupeError('NOT_FOUND', `${plural} "${name}" not found`);
    }
    throw new TroupeError('UNSUPPORTED', `no ${verb} of ${plural}`);
  }

  private handleMailbox(message: Message): void {
    const { plural, name } = parseMailboxSubject(message.subject);
    const event: any = decode(message.data);
    if (plural === 'nodes' && event.type === 'node.claim') {
      this.nameRequests.push(event);
      message.respond(encode(this.grant(event)));
      return;
    }
    if (plural === 'nodes') {
      this.nodeReports.push(event);
      message.respond(encode({ accepted: true }));
      return;
    }
    if (plural === 'persistentvolumes') {
      this.volumes.push({ ...event, volume: name });
      try {
        const reply = this.attachReply(event);
        if (reply) message.respond(encode(reply));
      } catch (error) {
        respondError(message, error as TroupeError);
      }
      return;
    }
    const report = { ...event, at: this.clock.now() } as Report;
    this.reports.push(report);
    const answer = this.acknowledge(report);
    if (answer) message.respond(encode(answer));
  }
}

export interface AgentFixture {
  readonly clock: ManualClock;
  readonly network: ReturnType<typeof memoryNetwork>;
  readonly host: FakeHost;
  readonly runtime: SimulatedRuntime;
  readonly files: MemoryFiles;
  readonly volumes: MemoryVolumes;
  readonly recordedEvents: { reason: string; message: string; name: string }[];
  /** Disconnects or reconnects a network client: `host`, `agent-1`, `agent-2`, … */
  disconnect(client: string): void;
  reconnect(client: string): void;
  /** Starts an agent on the existing files and runtime. Each call simulates a new process. */
  start(options?: Partial<AgentOptions>): ReturnType<typeof startAgent>;
}

export interface AgentFixtureOptions {
  readonly runtime?: Partial<SimulatedRuntimeOptions>;
  /** Decides whether each message is delivered. By default, all are. */
  readonly onMessage?: () => MessageFate;
}

export function agentFixture(options: AgentFixtureOptions = {}): AgentFixture {
  const clock = new ManualClock();
  const random = seededRandom('agent');
  const disconnected = new Set<string>();
  const network = memoryNetwork({
    clock,
    random,
    faults: { connected: (client) => !disconnected.has(client), onMessage: options.onMessage },
  });
  const host = new FakeHost(network.bus('host'), clock);
  const files = new MemoryFiles();
  const volumes = new MemoryVolumes();
  const runtime = new SimulatedRuntime({
    clock,
    random: random.fork('runtime'),
    podCIDR: '10.244.1.0/24',
    writeLog: (path, line) => files.append(path, line),
    writeFile: (...file) => volumes.write(...file),
    ...options.runtime,
  });
  const recordedEvents: AgentFixture['recordedEvents'] = [];
  let starts = 0;
  return {
    clock,
    network,
    host,
    runtime,
    files,
    volumes,
    recordedEvents,
    disconnect(client) {
      disconnected.add(client);
      network.refresh();
    },
    reconnect(client) {
      disconnected.delete(client);
      network.refresh();
    },
    async start(more = {}) {
      starts += 1;
      const name = `agent-${starts}`;
      const world: World = {
        clock,
        random: random.fork(name),
        bus: network.bus(name),
        store: network.store(name),
        trace: silentTrace,
      };
      return startAgent({
        world,
        cluster: CLUSTER,
        node: NODE,
        runtime: runtime as Runtime,
        prober: runtime.prober,
        files,
        volumes,
        storage: new MemoryStorage(volumes),
        capacity: { cpuMillis: 4_000, memoryBytes: 8 * 1024 ** 3, pods: 110 },
        addresses: [{ type: 'InternalIP', address: '192.168.0.1' }],
        shards: 64,
        recordEvent: ({ name: pod }, { reason, message }) =>
          recordedEvents.push({ reason, message, name: pod }),
        ...more,
      });
    },
  };
}

/** A pod of one container; `spec` and `container` add to it. */
export function aPod(name: string, container: object = {}, spec: object = {}): Pod {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', uid: `uid-${name}` },
    spec: { containers: [{ name: 'main', image: 'nginx', ...container }], ...spec },
  } as unknown as Pod;
}
