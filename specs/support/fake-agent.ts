// A fake node agent that implements only the protocol: it grants every offer and reports the statuses that the spec
// chooses. It is for specs of the actors. The real agent has its own specs.
import { decode, decodeReply, encode, respondError } from '../../messaging/envelope.ts';
import { type ActorId, shardOf } from '../../messaging/identity.ts';
import type { Bus, Clock } from '../../messaging/ports.ts';
import { parseNodeVerb, subjectsOf } from '../../messaging/subjects.ts';
import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { FakeStorage } from './fake-storage.ts';

const SHARDS = 64;
const ATTEMPTS = 100;
const RETRY_MS = 50;

export interface FakeAgentOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly cluster: string;
  readonly node: string;
  /** Whether to report Running as soon as a `run` request arrives. Default true. */
  readonly autoReportsRunning?: boolean;
  /** CIDRs that the node's machine already has routes for. */
  readonly avoidCidrs?: readonly string[];
}

export class FakeAgent {
  /** Extra entries for the Node's `status.allocatable`. */
  allocatable: Record<string, string> = {};
  readonly requests: { verb: string; body: any }[] = [];
  readonly running = new Map<string, KubeObject>();
  /** If set, offers are refused with this reason. */
  refusalReason: string | undefined;
  /** If true, `stop` requests are accepted but the pod never terminates. */
  neverTerminates = false;
  /** The status reported for a pod after a `stop` request. */
  stopped: object = { phase: 'Succeeded' };
  /** The node's fake volume provisioner. */
  storage = new FakeStorage();
  /** The resource usage that the agent reports. */
  usage: object = { at: 0, windowMs: 1_000, cpuNanoCores: 0, memoryBytes: 0, pods: [] };
  private counter = 0;
  private readonly options: FakeAgentOptions;

  constructor(options: FakeAgentOptions) {
    this.options = options;
    const subjects = subjectsOf(options.cluster);
    options.bus.subscribe(subjects.nodeAll(options.node), (message) => {
      const verb = parseNodeVerb(message.subject);
      const body = decode(message.data) as any;
      if (!this.storage.serves(verb)) this.requests.push({ verb, body });
      try {
        message.respond(encode(this.handle(verb, body)));
      } catch (error) {
        respondError(message, error as TroupeError);
      }
    });
  }

  /** Registers the node as Ready, with these additional conditions. Call it again to change them. */
  async register(conditions: readonly object[] = []): Promise<void> {
    const { bus, cluster, node, avoidCidrs } = this.options;
    const subjects = subjectsOf(cluster);
    const id: ActorId = { plural: 'nodes', namespace: '', name: node };
    const body = { apiVersion: 'v1', kind: 'Node', metadata: { name: node } };
    decodeReply(
      await bus.request(subjects.fromNode(node).api('apply', id), encode(body), { timeoutMs: 5_000 }),
    );
    const status = {
      capacity: { cpu: '4', memory: '8Gi', pods: '110' },
      allocatable: { cpu: '4', memory: '8Gi', pods: '110', ...this.allocatable },
      conditions: [{ type: 'Ready', status: 'True' }, ...conditions],
    };
    await this.sendToActor(id, { type: 'node.described', status, avoidCidrs });
  }

  async report(pod: KubeObject, status: object, gone = false): Promise<any> {
    this.counter += 1;
    const { namespace = '', name, uid } = pod.metadata;
    const { node } = this.options;
    const event = { type: 'node.reported', node, uid, counter: this.counter, status, gone };
    return this.sendToActor({ plural: 'pods', namespace, name }, event);
  }

  /** Sends a report without waiting. A lost report is sent again on the next request. */
  private reportInBackground(pod: KubeObject, status: object, gone = false): void {
    this.report(pod, status, gone).catch(() => {});
  }

  private async sendToActor(id: ActorId, event: object): Promise<unknown> {
    const { bus, clock, cluster, node } = this.options;
    const subject = subjectsOf(cluster).fromNode(node).mail(shardOf(id, SHARDS), id);
    // Like a real agent, retries while the actor is moving to another host.
    for (let attempt = 1; ; attempt += 1) {
      try {
        return decodeReply(await bus.request(subject, encode(event), { timeoutMs: 5_000 }));
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE') || attempt >= ATTEMPTS) throw error;
      }
      await clock.sleep(RETRY_MS);
    }
  }

  private handle(verb: string, body: any): object {
    if (this.storage.serves(verb)) return this.storage.handle(verb, body);
    if (verb === 'offer') {
      return this.refusalReason === undefined
        ? { granted: true }
        : { granted: false, reason: this.refusalReason };
    }
    if (verb === 'run') {
      this.running.set(body.pod.metadata.uid, body.pod);
      if (this.options.autoReportsRunning !== false) this.reportInBackground(body.pod, RUNNING);
      return { accepted: true, gone: false };
    }
    if (verb === 'usage') return this.usage;
    if (verb === 'keptlogs') return { pods: [], omitted: 0 };
    if (this.neverTerminates) return { accepted: true, gone: false };
    const pod = this.running.get(body.uid);
    this.running.delete(body.uid);
    if (pod) this.reportInBackground(pod, this.stopped, true);
    return { accepted: true, gone: pod === undefined };
  }
}

export const RUNNING = {
  phase: 'Running',
  podIP: '10.244.0.7',
  conditions: [{ type: 'Ready', status: 'True' }],
};
