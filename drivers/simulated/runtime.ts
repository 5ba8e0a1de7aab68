// The simulated adapter for the runtime port: an in-memory container runtime driven by a Clock and a Random. Containers
// follow their image's script, and the latency and faults of calls are configurable. The runtime can be killed and
// revived while its containers keep running. It passes the same conformance spec as containerd.

import type { Prober } from '../../actors/node/ports/prober.ts';
import type {
  AttachRequest,
  Connection,
  Container,
  ContainerFilter,
  ContainerStats,
  ExecRequest,
  ImageImport,
  Mount,
  Process,
  Runtime,
  RuntimeEvent,
  Sandbox,
  SandboxConfig,
  SandboxFilter,
  SandboxStatus,
} from '../../actors/node/ports/runtime.ts';
import { asSimulated } from '../../messaging/bytes.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { TroupeError } from '../../schemas/errors.ts';
import type { PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import { preciseTimestamp } from '../../schemas/time.ts';
import { simulatedProber } from './prober.ts';
import type { SimulatedContainer } from './runtime-container.ts';
import { simulatedError } from './runtime-errors.ts';
import { SimulatedEvents } from './runtime-events.ts';
import { imageReference, SANDBOX_IMAGE, type SimulatedImage, SimulatedImages } from './runtime-images.ts';
import type { RuntimeCall, SimulatedFault, SimulatedRuntimeOptions } from './runtime-options.ts';
import { simulateDownload, throwIfPullFails } from './runtime-pulls.ts';
import { SimulatedState, sandboxStatusOf } from './runtime-state.ts';
import { statsOf } from './runtime-stats.ts';
import { attachTo, connectTo, execIn } from './runtime-streams.ts';

export type { RuntimeCall, SimulatedFault, SimulatedRuntimeOptions };

export class SimulatedRuntime implements Runtime {
  /** Probes this runtime's containers. */
  readonly prober: Prober;
  /** The container ID of each unfinished command. */
  readonly #commands = new Map<Process, string>();
  readonly #clock: Clock;
  readonly #options: SimulatedRuntimeOptions;
  readonly #images: SimulatedImages;
  readonly #events = new SimulatedEvents();
  readonly #state: SimulatedState;
  #isDown = false;

  constructor(options: SimulatedRuntimeOptions) {
    const { clock, random, podCIDR } = options;
    const images = new SimulatedImages(options.images ?? {}, options.describeImage);
    this.#options = options;
    this.#clock = clock;
    this.#images = images;
    this.#state = new SimulatedState({
      clock,
      random,
      podCIDR,
      images,
      emit: (event) => this.#emit(event),
    });
    this.prober = simulatedProber(clock, (host) => this.#state.listeners(host));
  }

  /** Sets the node's pod CIDR. */
  usePodCIDR(cidr: string): void {
    this.#state.usePodCIDR(cidr);
  }

  /** Fails every later call with `unavailable`. Containers keep running. */
  kill(): void {
    this.#isDown = true;
  }

  /** Restores service, and emits `resync` so that listeners relist. */
  revive(): void {
    if (!this.#isDown) return;
    this.#isDown = false;
    this.#emit({ type: 'resync' });
  }

  /** Simulates a power loss and reboot: sandboxes become not ready, and containers exit with 255. */
  losePower(): void {
    this.#isDown = true;
    this.#state.losePower();
    this.revive();
  }

  /** Makes a running container exit with this code. */
  exitContainer(id: string, exitCode: number): void {
    this.#state.container(id, 'exitContainer').terminate(exitCode);
  }

  /** The running containers, without the latency and faults of a call. */
  runningContainers(): SimulatedContainer[] {
    return this.#state.containers({ state: 'running' });
  }

  /** Returns the container's mounts. */
  mountsOf(id: string): readonly Mount[] {
    return this.#state.container(id, 'mountsOf').definition.config.mounts ?? [];
  }

  /** Changes an image's description. */
  setImage(name: string, image: SimulatedImage): void {
    this.#images.set(name, image);
  }

  version(): ReturnType<Runtime['version']> {
    return this.#call('version', '', () => ({
      runtimeName: 'simulated',
      runtimeVersion: '1.0.0',
      apiVersion: 'v1',
    }));
  }

  status(): ReturnType<Runtime['status']> {
    return this.#call('status', '', () => ({ ready: true, networkReady: true, message: '' }));
  }

  runPodSandbox(config: SandboxConfig): Promise<string> {
    const subject = `${config.namespace}/${config.name}`;
    return this.#call('runPodSandbox', subject, () => {
      this.#images.add(SANDBOX_IMAGE);
      return this.#state.addSandbox(config);
    });
  }

  stopPodSandbox(id: string): Promise<void> {
    return this.#call('stopPodSandbox', id, () => this.#state.stopSandbox(id));
  }

  removePodSandbox(id: string): Promise<void> {
    return this.#call('removePodSandbox', id, () => this.#state.removeSandbox(id));
  }

  podSandboxStatus(id: string): Promise<SandboxStatus> {
    return this.#call('podSandboxStatus', id, () =>
      sandboxStatusOf(this.#state.sandbox(id, 'PodSandboxStatus')),
    );
  }

  listPodSandbox(filter: SandboxFilter = {}): Promise<Sandbox[]> {
    return this.#call('listPodSandbox', filter.id ?? '', () => this.#state.sandboxes(filter));
  }

  createContainer(...[sandboxId, config]: Parameters<Runtime['createContainer']>): Promise<string> {
    return this.#call('createContainer', sandboxId, () => this.#state.addContainer(sandboxId, config));
  }

  startContainer(id: string): Promise<void> {
    return this.#call('startContainer', id, () => {
      const call = 'StartContainer';
      const container = this.#state.startable(id, call);
      const { startError, log, writes = {} } = container.definition.run;
      if (startError !== undefined) {
        container.failToStart(startError);
        throw simulatedError('startError', call, startError);
      }
      container.start(this.#state.newPid());
      for (const line of log ?? []) this.#writeLog(container, line);
      const { mounts = [] } = container.definition.config;
      for (const [path, text] of Object.entries(writes)) this.#options.writeFile?.(mounts, path, text);
      this.#emit({ type: 'started', id, at: container.startedAt });
    });
  }

  stopContainer(id: string, graceSeconds: number): Promise<void> {
    return this.#call('stopContainer', id, () => this.#state.find(id)?.stop(graceSeconds));
  }

  removeContainer(id: string): Promise<void> {
    return this.#call('removeContainer', id, () => this.#state.removeContainer(id));
  }

  listContainers(filter: ContainerFilter = {}): Promise<Container[]> {
    return this.#call('listContainers', filter.sandboxId ?? filter.id ?? '', () =>
      this.#state.containers(filter).map((container) => {
        const { id, name, attempt, image, imageRef, state, createdAt, labels, annotations } =
          container.status();
        const { sandboxId } = container.definition;
        return { id, sandboxId, name, attempt, image, imageRef, state, createdAt, labels, annotations };
      }),
    );
  }

  containerStatus(id: string): ReturnType<Runtime['containerStatus']> {
    return this.#call('containerStatus', id, () => this.#state.container(id, 'ContainerStatus').status());
  }

  updateContainerResources(
    ...[id, resources]: Parameters<Runtime['updateContainerResources']>
  ): Promise<void> {
    return this.#call('updateContainerResources', id, () => {
      const container = this.#state.container(id, 'UpdateContainerResources');
      container.resources = { ...container.resources, ...resources };
    });
  }

  reopenContainerLog(id: string): Promise<void> {
    return this.#call('reopenContainerLog', id, () => {
      const { logPath } = this.#state.running(id, 'ReopenContainerLog').definition;
      if (logPath !== '') this.#options.writeLog?.(logPath, '');
    });
  }

  execSync(
    ...[id, command, timeoutSeconds]: Parameters<Runtime['execSync']>
  ): ReturnType<Runtime['execSync']> {
    return this.#call('execSync', id, async () => {
      const { exec } = this.#state.running(id, 'ExecSync').definition.run;
      const result = exec?.(command) ?? { exitCode: 0 };
      const timeoutMs = timeoutSeconds > 0 ? timeoutSeconds * 1_000 : Number.POSITIVE_INFINITY;
      const takesMs = result.takesMs ?? 0;
      if (takesMs > 0) await this.#clock.sleep(Math.min(takesMs, timeoutMs));
      if (takesMs > timeoutMs) {
        throw simulatedError(
          'timeout',
          'ExecSync',
          `timeout ${timeoutSeconds}s exceeded: context deadline exceeded`,
        );
      }
      const encoder = new TextEncoder();
      return {
        exitCode: result.exitCode,
        stdout: asSimulated(encoder.encode(result.stdout ?? '')),
        stderr: asSimulated(encoder.encode(result.stderr ?? '')),
      };
    });
  }

  exec(request: ExecRequest): Promise<Process> {
    const { containerId } = request;
    return this.#call('exec', containerId, () => {
      const command = execIn(this.#state.running(containerId, 'Exec'), request, this.#clock);
      const forget = () => this.#commands.delete(command);
      this.#commands.set(command, containerId);
      command.exited.then(forget, forget);
      return command;
    });
  }

  async endCommands(containerId: string): Promise<void> {
    for (const [command, id] of this.#commands) if (id === containerId) command.close();
  }

  attach({ containerId, tty }: AttachRequest): Promise<Process> {
    return this.#call('attach', containerId, () => attachTo(this.#state.running(containerId, 'Attach'), tty));
  }

  portForward(sandboxId: string, port: number): Promise<Connection> {
    return this.#call('portForward', sandboxId, () =>
      connectTo([...this.#state.sandbox(sandboxId, 'PortForward').containers], port),
    );
  }

  containerStats(id: string): Promise<ContainerStats> {
    return this.#call('containerStats', id, () =>
      statsOf(this.#state.running(id, 'ContainerStats'), this.#clock.now()),
    );
  }

  listContainerStats(filter: Omit<ContainerFilter, 'state'> = {}): Promise<ContainerStats[]> {
    return this.#call('listContainerStats', filter.sandboxId ?? '', () =>
      this.#state
        .containers({ ...filter, state: 'running' })
        .map((container) => statsOf(container, this.#clock.now())),
    );
  }

  /** @internal The scripted NATS traffic of the running containers, by their value of this label. */
  trafficBy(label: string): Map<string, PodTraffic> {
    const all = new Map<string, PodTraffic>();
    for (const container of this.#state.containers({ state: 'running' })) {
      const traffic = container.definition.run.traffic?.(this.#clock.now(), container.startedAt);
      if (traffic) all.set(container.status().labels[label]!, traffic);
    }
    return all;
  }

  imageStatus(image: string): ReturnType<Runtime['imageStatus']> {
    return this.#call('imageStatus', image, () => this.#images.find(image));
  }

  listImages(): ReturnType<Runtime['listImages']> {
    return this.#call('listImages', '', () => this.#images.all());
  }

  pullImage(...[image, auth, onProgress, signal]: Parameters<Runtime['pullImage']>): Promise<string> {
    return this.#call('pullImage', image, async () => {
      const call = 'PullImage';
      const reference = imageReference(image);
      if (reference === undefined) {
        const text = `failed to parse image reference "${image}": invalid reference format`;
        throw simulatedError('invalidImageName', call, text);
      }
      const description = this.#images.descriptionOf(reference);
      await simulateDownload(description, this.#clock, onProgress, signal);
      if (this.#isDown) throw this.#unavailable(call);
      throwIfPullFails(reference, description, auth);
      return this.#images.add(reference).id;
    });
  }

  async importImages({ archive, images, signal }: ImageImport): Promise<void> {
    for await (const _bytes of archive);
    if (!signal.aborted) for (const name of images) this.#images.add(imageReference(name) ?? name);
  }

  removeImage(image: string): Promise<void> {
    return this.#call('removeImage', image, () => this.#images.remove(image));
  }

  imageFsInfo(): ReturnType<Runtime['imageFsInfo']> {
    return this.#call('imageFsInfo', '', () => {
      const images = this.#images.all();
      const usedBytes = images.reduce((sum, image) => sum + image.sizeBytes, 0);
      return [{ mountpoint: '/simulated', at: this.#clock.now(), usedBytes, inodesUsed: images.length }];
    });
  }

  events(signal: AbortSignal): AsyncIterable<RuntimeEvent> {
    return this.#events.listen(signal, this.#isDown);
  }

  /** Closes the event streams. Containers keep running for the next agent. */
  close(): void {
    this.#events.closeAll();
  }

  /**
   * Wraps every call: checks availability, applies faults and latency, then runs the work. With the fault `lostAnswer`,
   * the work is done but the caller gets `unavailable`.
   */
  async #call<T>(call: RuntimeCall, subject: string, work: () => T | Promise<T>): Promise<T> {
    const name = call[0]!.toUpperCase() + call.slice(1);
    if (this.#isDown) throw this.#unavailable(name);
    const fault = this.#options.fault?.(call, subject);
    const isError = fault instanceof Error;
    const delayMs = (this.#options.latencyMs?.[call] ?? 0) + (isError ? 0 : (fault?.delayMs ?? 0));
    if (delayMs > 0) await this.#clock.sleep(delayMs);
    if (this.#isDown) throw this.#unavailable(name);
    if (isError) throw fault;
    const result = await work();
    if (fault?.lostAnswer) throw this.#unavailable(name);
    return result;
  }

  #unavailable(call: string): TroupeError {
    return simulatedError('unavailable', call, 'connection error: the runtime is not responding');
  }

  #emit(event: RuntimeEvent): void {
    this.#options.onEvent?.(event);
    if (!this.#isDown) this.#events.emit(event);
  }

  #writeLog(container: SimulatedContainer, text: string): void {
    const { logPath } = container.definition;
    const line = `${preciseTimestamp(this.#clock.now())} stdout F ${text}\n`;
    if (logPath !== '') this.#options.writeLog?.(logPath, line);
  }
}
