// The real adapter for the runtime port: CRI v1 over gRPC on a Unix socket. Each port call maps to a CRI call with a
// deadline and no retries; the agent handles failures. The neighbouring files convert types, errors and events.

import { promisify } from 'node:util';
import {
  type Client,
  credentials,
  loadPackageDefinition,
  Metadata,
  type ServiceClientConstructor,
} from '@grpc/grpc-js';
import { loadSync, type MessageTypeDefinition, type PackageDefinition } from '@grpc/proto-loader';
import type { Runtime } from '../../../actors/node/ports/runtime.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { packageFile } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { hasV2MemoryController } from '../cgroups/cgroups.ts';
import { containerdBlobs, containerdImport } from '../containerd/containerd-import.ts';
import type { ContentCalls } from '../containerd/containerd-progress.ts';
import { attachToTask } from '../containerd/task-attach.ts';
import { TaskCommands } from '../containerd/task-exec.ts';
import { pipesOf } from '../containerd/task-pipes.ts';
import { type Call, DEADLINE_MS, ignoreRuntimeNotFound } from './cri-call.ts';
import { type GrpcFailure, runtimeError } from './cri-errors.ts';
import { CONTAINERD_NAMESPACE, type EventCalls, runtimeEvents } from './cri-events.ts';
import { imageCalls } from './cri-images.ts';
import * as shapes from './cri-shapes.ts';
import { openConnection, openProcess } from './cri-streams.ts';
import { ExecProcesses } from './exec-processes.ts';
import { LoopbackDialer } from './loopback-dialer.ts';
import { killAtTimeout } from './overdue-commands.ts';
import { connectionOf, dialAddress, withFallback } from './pod-connection.ts';

const MAX_MESSAGE_BYTES = 16 * 1024 * 1024;

export interface CriOptions {
  /** Path of the runtime's unix socket. */
  readonly socket: string;
  readonly clock: Clock;
  /** Default: `PULL_LIMITS.stallMs`. */
  readonly pullStallMs?: number;
}

/**
 * Connects to a CRI v1 runtime. Nothing is sent before the first call, so it never fails.
 *
 * @example
 * ```ts
 * const runtime = connectCri({ socket: '/run/containerd/containerd.sock', clock: systemClock() });
 * console.log(await runtime.version());
 * ```
 */
export function connectCri(options: CriOptions): Runtime {
  const stubs = openStubs(options.socket);
  const call = callOn(stubs, options.clock);
  const closing = sharedAbortController();
  const general = generalCalls(call);
  const images = imageCalls(call, stubs.content, options.clock, options.pullStallMs);
  return {
    ...general,
    ...sandboxCalls(call),
    ...containerCalls(call),
    ...streamCalls(call, callOn(stubs, options.clock, 'tasks'), options.clock, closing.signal),
    ...statsCalls(call),
    ...images,
    importImages: containerdImport(options.socket, { ...general, ...images }),
    listImageBlobs: () => containerdBlobs(options.socket),
    events: (signal) => runtimeEvents(stubs.events, options.clock, AbortSignal.any([signal, closing.signal])),
    close() {
      closing.abort();
      for (const stub of stubs.all) stub.close();
    },
  };
}

/** Queries a runtime's cgroup driver. Errors: `SETUP` if the runtime does not respond. */
export async function cgroupDriverOf({ socket, clock }: CriOptions): Promise<'systemd' | 'cgroupfs'> {
  const stubs = openStubs(socket);
  const call = callOn(stubs, clock);
  const callOptions = { deadlineMs: DEADLINE_MS.read };
  try {
    // containerd 1.x has no RuntimeConfig call, but includes its configuration in the verbose status.
    const { info } = await call('Status', { verbose: true }, callOptions);
    const config = await call('RuntimeConfig', {}, callOptions).catch(() => undefined);
    if (config?.linux) return config.linux.cgroupDriver === 'SYSTEMD' ? 'systemd' : 'cgroupfs';
    const { runtimes, defaultRuntimeName } = JSON.parse(info?.config ?? '{}').containerd ?? {};
    return runtimes?.[defaultRuntimeName]?.options?.SystemdCgroup ? 'systemd' : 'cgroupfs';
  } catch (cause) {
    const message = `cannot query the container runtime at ${socket}: ${(cause as Error).message}`;
    throw new TroupeError('SETUP', message, { cause });
  } finally {
    for (const stub of stubs.all) stub.close();
  }
}

/** Connects to the CRI and to containerd's task service, for calls that the runtime port lacks. */
export function connectCalls({ socket, clock }: CriOptions): { cri: Call; tasks: Call; close(): void } {
  const stubs = openStubs(socket);
  const close = () => {
    for (const stub of stubs.all) stub.close();
  };
  return { cri: callOn(stubs, clock), tasks: callOn(stubs, clock, 'tasks'), close };
}

function callOn(stubs: Stubs, clock: Clock, service: 'runtime' | 'tasks' = 'runtime'): Call {
  const metadata = new Metadata();
  if (service === 'tasks') metadata.set('containerd-namespace', CONTAINERD_NAMESPACE);
  return (name, request, callOptions = {}) => {
    const deadline = clock.now() + (callOptions.deadlineMs ?? DEADLINE_MS.work);
    const stub = name in stubs.image ? stubs.image : stubs[service];
    return new Promise((resolve, reject) => {
      const { secrets, signal } = callOptions;
      signal?.throwIfAborted();
      const cancel = () => sent.cancel();
      const sent = stub[name]!(
        request,
        metadata,
        { deadline },
        (failure: GrpcFailure | null, response: shapes.Wire) => {
          signal?.removeEventListener('abort', cancel);
          if (failure) reject(runtimeError(name, failure, secrets));
          else resolve(response);
        },
      );
      signal?.addEventListener('abort', cancel);
    });
  };
}

function generalCalls(call: Call): Pick<Runtime, 'version' | 'status'> {
  return {
    async version() {
      const response = await call('Version', {}, { deadlineMs: DEADLINE_MS.read });
      const { runtimeName, runtimeVersion, runtimeApiVersion } = response;
      return { runtimeName, runtimeVersion, apiVersion: runtimeApiVersion };
    },
    async status() {
      const response = await call('Status', {}, { deadlineMs: DEADLINE_MS.read });
      return shapes.statusFromWire(response.status);
    },
  };
}

type SandboxCalls =
  | 'runPodSandbox'
  | 'stopPodSandbox'
  | 'removePodSandbox'
  | 'podSandboxStatus'
  | 'listPodSandbox';

function sandboxCalls(call: Call): Pick<Runtime, SandboxCalls> {
  return {
    async runPodSandbox(config) {
      const request = { config: shapes.sandboxToWire(config), runtimeHandler: config.runtimeHandler ?? '' };
      const response = await call('RunPodSandbox', request, { deadlineMs: DEADLINE_MS.sandbox });
      return response.podSandboxId;
    },
    stopPodSandbox: (id) => ignoreRuntimeNotFound(call('StopPodSandbox', { podSandboxId: id })),
    removePodSandbox: (id) => ignoreRuntimeNotFound(call('RemovePodSandbox', { podSandboxId: id })),
    async podSandboxStatus(id) {
      const request = { podSandboxId: id, verbose: true };
      const response = await call('PodSandboxStatus', request, { deadlineMs: DEADLINE_MS.read });
      return shapes.sandboxStatusFromWire(response.status, response.info ?? {});
    },
    async listPodSandbox(filter = {}) {
      const request = { filter: shapes.sandboxFilterToWire(filter) };
      const response = await call('ListPodSandbox', request, { deadlineMs: DEADLINE_MS.read });
      return response.items.map(shapes.sandboxFromWire);
    },
  };
}

type ContainerCalls =
  | 'createContainer'
  | 'startContainer'
  | 'stopContainer'
  | 'removeContainer'
  | 'listContainers'
  | 'containerStatus'
  | 'updateContainerResources'
  | 'reopenContainerLog';

function containerCalls(call: Call): Pick<Runtime, ContainerCalls> {
  return {
    async createContainer(sandboxId, config, sandbox) {
      const request = {
        podSandboxId: sandboxId,
        config: shapes.containerToWire(config, hasV2MemoryController()),
        sandboxConfig: shapes.sandboxToWire(sandbox),
      };
      return (await call('CreateContainer', request)).containerId;
    },
    async startContainer(id) {
      await call('StartContainer', { containerId: id });
    },
    stopContainer(id, graceSeconds) {
      const deadlineMs = DEADLINE_MS.work + graceSeconds * 1_000;
      return ignoreRuntimeNotFound(
        call('StopContainer', { containerId: id, timeout: graceSeconds }, { deadlineMs }),
      );
    },
    removeContainer: (id) => ignoreRuntimeNotFound(call('RemoveContainer', { containerId: id })),
    async listContainers(filter = {}) {
      const request = { filter: shapes.containerFilterToWire(filter) };
      const response = await call('ListContainers', request, { deadlineMs: DEADLINE_MS.read });
      return response.containers.map(shapes.containerFromWire);
    },
    async containerStatus(id) {
      const request = { containerId: id, verbose: true };
      const response = await call('ContainerStatus', request, { deadlineMs: DEADLINE_MS.read });
      return shapes.containerStatusFromWire(response.status, response.info ?? {});
    },
    async updateContainerResources(id, resources) {
      await call('UpdateContainerResources', { containerId: id, linux: shapes.resourcesToWire(resources) });
    },
    async reopenContainerLog(id) {
      await call('ReopenContainerLog', { containerId: id });
    },
  };
}

function streamCalls(
  call: Call,
  tasks: Call,
  clock: Clock,
  signal: AbortSignal,
): Pick<Runtime, 'execSync' | 'exec' | 'endCommands' | 'attach' | 'portForward'> {
  const execs = new ExecProcesses(clock);
  const dialer = new LoopbackDialer(clock, signal);
  const commands = new TaskCommands({ tasks, cri: call, clock, signal });
  const inspect = async (containerId: string) => {
    const request = { containerId, verbose: true };
    const { status, info } = await call('ContainerStatus', request, { deadlineMs: DEADLINE_MS.read });
    return { initPid: shapes.containerStatusFromWire(status, info ?? {}).pid ?? 0, info: info ?? {} };
  };
  return {
    async execSync(id, command, timeoutSeconds) {
      const request = { containerId: id, cmd: command, timeout: timeoutSeconds };
      // Let the runtime's own timeout expire first, because its error is more informative than a gRPC deadline.
      const deadlineMs = DEADLINE_MS.read + timeoutSeconds * 1_000;
      const result = execs.runUntracked(id, command, () => call('ExecSync', request, { deadlineMs }));
      const initPidOf = async () => (await inspect(id)).initPid;
      if (timeoutSeconds > 0) killAtTimeout(result, timeoutSeconds * 1_000, initPidOf, clock).catch(() => {});
      const response = await result;
      return { stdout: response.stdout, stderr: response.stderr, exitCode: response.exitCode };
    },
    async exec({ command, ...request }) {
      const { containerId } = request;
      const { initPid, info } = await inspect(containerId);
      const spec = shapes.processSpecFromWire(info);
      const pipes = spec && initPid > 0 ? await pipesOf(tasks, containerId) : undefined;
      if (spec && pipes) return commands.exec({ initPid, spec, pipes }, { ...request, command });
      const start = async () => {
        const { url } = await call('Exec', { ...request, cmd: command });
        return openProcess('Exec', url, request);
      };
      return execs.run({ id: containerId, initPid }, command, start);
    },
    endCommands: (containerId) => commands.endAll(containerId),
    async attach(request) {
      const { url } = await call('Attach', request);
      const attach = () => openProcess('Attach', url, request);
      return request.stdin ? attachToTask(tasks, clock, request.containerId, attach) : attach();
    },
    async portForward(sandboxId, port, podIP, dial) {
      if (dial === 'address') return dialAddress(podIP, port);
      const socket = await dialer.dial(sandboxId, port, async () => {
        const request = { podSandboxId: sandboxId, verbose: true };
        const { status, info } = await call('PodSandboxStatus', request, { deadlineMs: DEADLINE_MS.read });
        return shapes.sandboxStatusFromWire(status, info ?? {}).pid;
      });
      if (socket) return connectionOf(socket);
      // The runtime may reach what this process cannot, and it words the refusal.
      const { url } = await call('PortForward', { podSandboxId: sandboxId, port: [port] });
      const loopback = await openConnection(url, port);
      return podIP ? withFallback(loopback, () => dialAddress(podIP, port), clock) : loopback;
    },
  };
}

function statsCalls(call: Call): Pick<Runtime, 'containerStats' | 'listContainerStats'> {
  return {
    async containerStats(id) {
      const response = await call('ContainerStats', { containerId: id }, { deadlineMs: DEADLINE_MS.read });
      return shapes.statsFromWire(response.stats);
    },
    async listContainerStats(filter = {}) {
      const request = { filter: shapes.containerFilterToWire(filter) };
      const response = await call('ListContainerStats', request, { deadlineMs: DEADLINE_MS.read });
      return response.stats.map(shapes.statsFromWire);
    },
  };
}

type Stub = InstanceType<ServiceClientConstructor>;

/** The services in the .proto files. */
interface Services {
  readonly runtime: { readonly v1: Record<'RuntimeService' | 'ImageService', ServiceClientConstructor> };
  readonly containerd: {
    readonly services: {
      readonly events: { readonly v1: { readonly Events: ServiceClientConstructor } };
      readonly tasks: { readonly v1: { readonly Tasks: ServiceClientConstructor } };
      readonly snapshots: { readonly v1: { readonly Snapshots: ServiceClientConstructor } };
      readonly content: { readonly v1: { readonly Content: ServiceClientConstructor } };
    };
  };
}

interface Stubs {
  readonly runtime: Stub;
  readonly image: Stub;
  readonly tasks: Stub;
  readonly events: EventCalls;
  readonly content: ContentCalls;
  readonly all: readonly Client[];
}

const PROTOS = ['cri', 'containerd-events', 'containerd-content', 'containerd-tasks', 'containerd-snapshots'];
let loaded: PackageDefinition | undefined;

/** Loads gRPC and the .proto files on the first call. That is slow, so a waiting process calls it early. */
export function loadCriProtocol(): { definition: PackageDefinition; services: Services } {
  loaded ??= loadSync(
    PROTOS.map((name) => packageFile(`drivers/runtime/${name}.proto`)),
    { keepCase: false, longs: Number, enums: String, defaults: true, oneofs: true },
  );
  return { definition: loaded, services: loadPackageDefinition(loaded) as unknown as Services };
}

function openStubs(socket: string): Stubs {
  const { definition, services } = loadCriProtocol();
  const open = (Service: ServiceClientConstructor) =>
    new Service(`unix:${socket}`, credentials.createInsecure(), {
      'grpc.max_receive_message_length': MAX_MESSAGE_BYTES,
      'grpc.default_authority': 'localhost',
      'grpc.use_local_subchannel_pool': 1,
      'grpc.initial_reconnect_backoff_ms': 100,
      'grpc.min_reconnect_backoff_ms': 100,
      'grpc.max_reconnect_backoff_ms': 1_000,
    });
  const runtime = open(services.runtime.v1.RuntimeService);
  const image = open(services.runtime.v1.ImageService);
  const events = open(services.containerd.services.events.v1.Events);
  const content = open(services.containerd.services.content.v1.Content);
  const tasks = open(services.containerd.services.tasks.v1.Tasks);
  return {
    runtime,
    image,
    tasks,
    all: [runtime, image, events, content, tasks],
    content: {
      list: content.list!.bind(content),
      read: content.read!.bind(content),
      listStatuses: promisify(content.listStatuses!.bind(content)),
    },
    events: {
      subscribe: (request: shapes.Wire, metadata: Metadata) => events.subscribe!(request, metadata),
      publish: (request, metadata) => events.publish!(request, metadata, ignoreFailure),
      getContainerEvents: () => runtime.getContainerEvents!({}),
      decode(message, bytes) {
        const name = `containerd.services.events.v1.${message}`;
        return (definition[name] as MessageTypeDefinition<object, object>).deserialize(Buffer.from(bytes));
      },
    },
  };
}

/** A failed probe event needs no handling, since it is published again. */
function ignoreFailure(): void {}
