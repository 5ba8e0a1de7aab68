// An agent's metrics and spans. A request with a traceparent adds its pod to that trace: the pod's CRI calls become
// spans, and its reports carry the trace back to the Pod actor.

import { decode, HEADER } from '../../../messaging/envelope.ts';
import type { Message, World } from '../../../messaging/ports.ts';
import {
  type Family,
  family,
  Histogram,
  LabeledCounter,
  processFamilies,
  type Sample,
} from '../../../messaging/telemetry/metrics.ts';
import { endWith, isTraceparent, type SpanAttributes } from '../../../messaging/telemetry/tracer.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import type { PodStatus } from '../../../schemas/pod/pod-status.ts';
import type { NodeReported } from '../../../schemas/protocols/node.ts';
import type { Runtime } from '../ports/runtime.ts';
import type { PodWorkers } from './pod/pod-workers.ts';
import type { PodWorker } from './pod/worker.ts';

const START = 'pod_start_duration_seconds';
const START_BUCKETS = [0.05, 0.1, 0.25, 0.5, 1, 2, 5, 10, 30, 60, 120, 300];
const PHASES = ['Pending', 'Running', 'Succeeded', 'Failed'];
/** A pod that does not become ready leaves its trace after this time. */
const TRACED_MS = 300_000;

export class AgentTelemetry {
  private readonly world: World;
  private readonly node: string;
  private readonly podWorkers: () => PodWorkers;
  private readonly starts = new Histogram(START_BUCKETS);
  private readonly started = new WeakSet<PodWorker>();
  private readonly traces = new WeakMap<PodWorker, { traceparent: string; untilMs: number }>();

  constructor(world: World, node: string, podWorkers: () => PodWorkers) {
    this.world = world;
    this.node = node;
    this.podWorkers = podWorkers;
  }

  families(): Family[] {
    const pods = new LabeledCounter('phase');
    for (const phase of PHASES) pods.add([phase], 0);
    for (const worker of this.podWorkers().workers()) pods.add([worker.reportedPhase ?? 'Pending']);
    const help = 'Time from accepting a pod until it runs, with image pulls and init containers.';
    return [
      family('histogram', START, help, this.starts.samples(START)),
      family('gauge', 'node_pods', 'Pods on this node.', pods.samples),
      family('gauge', 'container_crash_looping', 'A container in CrashLoopBackOff.', this.crashLoops()),
      ...processFamilies(),
    ];
  }

  private crashLoops(): Sample[] {
    const loops = new LabeledCounter('namespace', 'pod', 'container');
    for (const worker of this.podWorkers().workers()) {
      const { namespace = 'default', name: pod } = worker.pod.metadata;
      const { initContainerStatuses = [], containerStatuses = [] } = worker.status();
      for (const { name, state } of [...initContainerStatuses, ...containerStatuses])
        if (state?.waiting?.reason === 'CrashLoopBackOff') loops.add([namespace, pod, name]);
    }
    return loops.samples;
  }

  /** Traces a request from a host. Call it after the request was passed to the pod workers. */
  received<T>(verb: string, message: Message, work: Promise<T>): Promise<T> {
    const { tracer, clock } = this.world;
    const parent = tracer && message.headers[HEADER.traceparent];
    if (!tracer || !isTraceparent(parent)) return work;
    const worker = verb === 'run' || verb === 'stop' ? this.podWorkers().worker(uidIn(message)) : undefined;
    const span = tracer.start(`node ${verb}`, {
      parent,
      kind: 'server',
      attributes: this.attributes(worker),
    });
    if (span && worker)
      this.traces.set(worker, { traceparent: span.traceparent, untilMs: clock.monotonic() + TRACED_MS });
    return endWith(span, work);
  }

  /** Observes an event on its way to an actor, and returns the traceparent to send with it. */
  sending(event: object): string | undefined {
    const { type, uid, status, ending } = event as NodeReported & { status: PodStatus };
    const worker = type === 'node.reported' ? this.podWorkers().worker(uid) : undefined;
    if (!worker) return undefined;
    const hasRun = status.phase === 'Running' || status.phase === 'Succeeded';
    if (hasRun && !worker.volumes.isAdopted && !this.started.has(worker)) {
      this.started.add(worker);
      this.starts.observe(Math.max(0, this.world.clock.now() - worker.checkpoint.startedAt) / 1_000);
    }
    const traceparent = this.traceparentOf(worker);
    const isReady = () => isConditionTrue(status.conditions, 'Ready');
    // A Job's pod stays in the trace until it finishes.
    if (traceparent && !ending && worker.pod.spec?.restartPolicy === 'Always' && isReady())
      this.traces.delete(worker);
    return traceparent;
  }

  /** The runtime, with spans for the calls that start and stop pods. */
  traced(runtime: Runtime): Runtime {
    const { tracer } = this.world;
    if (!tracer) return runtime;
    const byId = (id: string) => this.podWorkers().owner(id);
    const podOf: {
      [Name in keyof Runtime]?: (...args: Parameters<Required<Runtime>[Name]>) => PodWorker | undefined;
    } = {
      runPodSandbox: ({ uid }) => this.podWorkers().worker(uid),
      pullImage: (image) => [...this.podWorkers().workers()].find((worker) => this.isPulling(worker, image)),
      createContainer: byId,
      startContainer: byId,
      stopContainer: byId,
      stopPodSandbox: byId,
      removePodSandbox: byId,
    };
    const get = (target: Runtime, name: keyof Runtime) => {
      const member: unknown = target[name];
      if (typeof member !== 'function') return member;
      return (...args: unknown[]) => {
        const worker = (podOf[name] as ((...args: unknown[]) => PodWorker | undefined) | undefined)?.(
          ...args,
        );
        const parent = worker && this.traceparentOf(worker);
        if (!parent) return member.apply(target, args);
        const method = name[0]!.toUpperCase() + name.slice(1);
        const attributes = { ...this.attributes(worker), 'rpc.method': method };
        const span = tracer.start(`cri ${method}`, { parent, kind: 'client', attributes });
        return endWith(span, member.apply(target, args));
      };
    };
    return new Proxy(runtime, { get });
  }

  private isPulling(worker: PodWorker, image: string): boolean {
    if (!this.traceparentOf(worker)) return false;
    return [...worker.containers].some(
      ({ spec, state }) => spec.image === image && state.value === 'pulling',
    );
  }

  private traceparentOf(worker: PodWorker): string | undefined {
    const trace = this.world.tracer && this.traces.get(worker);
    return trace && trace.untilMs > this.world.clock.monotonic() ? trace.traceparent : undefined;
  }

  private attributes(worker: PodWorker | undefined): SpanAttributes {
    const { namespace, name } = worker?.pod.metadata ?? {};
    return { 'k8s.node.name': this.node, 'k8s.namespace.name': namespace, 'k8s.pod.name': name };
  }
}

/** Empty for a malformed request, which the request handler rejects. */
function uidIn({ data }: Message): string {
  try {
    const body = decode(data) as { uid?: string; pod?: { metadata: { uid: string } } };
    return body.pod?.metadata.uid ?? body.uid ?? '';
  } catch {
    return '';
  }
}
