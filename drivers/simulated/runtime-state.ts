// The state of the simulated runtime: sandboxes, containers, their names and their IPs. Changes apply immediately and
// emit events. `runtime.ts` adds latency, faults and downtime.

import type {
  ContainerConfig,
  ContainerFilter,
  Labels,
  RuntimeEvent,
  Sandbox,
  SandboxConfig,
  SandboxFilter,
  SandboxStatus,
} from '../../actors/node/ports/runtime.ts';
import type { Clock, Random } from '../../messaging/ports.ts';
import { PodAddresses } from './runtime-addresses.ts';
import { SIGKILL_EXIT_CODE, SimulatedContainer } from './runtime-container.ts';
import { simulatedError } from './runtime-errors.ts';
import type { SimulatedImages } from './runtime-images.ts';

export interface SimulatedSandbox {
  readonly id: string;
  /** The unique name that the runtime reserves for the sandbox. */
  readonly reserved: string;
  readonly config: SandboxConfig;
  readonly createdAt: number;
  readonly containers: Set<SimulatedContainer>;
  ip: string | undefined;
  /** Undefined once it is stopped. */
  pid: number | undefined;
}

export interface StateOptions {
  readonly clock: Clock;
  readonly random: Random;
  readonly podCIDR: string;
  readonly images: SimulatedImages;
  readonly emit: (event: RuntimeEvent) => void;
}

const FIRST_PID = 1_000;
/** IDs are as long as containerd's: a random prefix per runtime, followed by a counter. */
const ID_DIGITS = 64;

export class SimulatedState {
  readonly #options: StateOptions;
  #podCIDR: string;
  #addresses: PodAddresses;
  readonly #sandboxes = new Map<string, SimulatedSandbox>();
  readonly #containers = new Map<string, SimulatedContainer>();
  /** Sandbox and container IDs by reserved name, which includes the attempt. */
  readonly #names = new Map<string, string>();
  readonly #idPrefix: string;
  #ids = 0;
  #lastPid = FIRST_PID;

  constructor(options: StateOptions) {
    this.#options = options;
    this.#podCIDR = options.podCIDR;
    this.#addresses = new PodAddresses(options.podCIDR);
    this.#idPrefix = options.random.uuid().replaceAll('-', '');
  }

  /** Allocates the IPs of new pods from this CIDR, as after a change of the CNI configuration. */
  usePodCIDR(cidr: string): void {
    if (cidr === this.#podCIDR) return;
    this.#podCIDR = cidr;
    this.#addresses = new PodAddresses(cidr);
  }

  addSandbox(config: SandboxConfig): string {
    const call = 'RunPodSandbox';
    const reserved = `${config.name}_${config.namespace}_${config.uid}_${config.attempt}`;
    this.#assertNameFree(call, reserved);
    const isHostNetwork = config.namespaces?.network === 'node';
    const ip = isHostNetwork ? undefined : this.#addresses.allocate();
    if (ip === undefined && !isHostNetwork) {
      const text = `no IP addresses available in range set: ${this.#podCIDR}`;
      throw simulatedError('other', call, `failed to setup network for sandbox: ${text}`);
    }
    const id = this.#newId();
    const createdAt = this.#options.clock.now();
    const pid = this.newPid();
    this.#sandboxes.set(id, { id, reserved, config, createdAt, containers: new Set(), ip, pid });
    this.#names.set(reserved, id);
    this.#options.emit({ type: 'started', id, at: createdAt });
    return id;
  }

  stopSandbox(id: string): void {
    const sandbox = this.#sandboxes.get(id);
    if (sandbox === undefined) return;
    for (const container of sandbox.containers) container.terminate(SIGKILL_EXIT_CODE);
    this.#terminateSandbox(sandbox);
  }

  removeSandbox(id: string): void {
    const sandbox = this.#sandboxes.get(id);
    if (sandbox === undefined) return;
    this.stopSandbox(id);
    for (const container of sandbox.containers) this.removeContainer(container.definition.id);
    this.#sandboxes.delete(id);
    this.#names.delete(sandbox.reserved);
  }

  addContainer(sandboxId: string, config: ContainerConfig): string {
    const call = 'CreateContainer';
    const sandbox = this.sandbox(sandboxId, call);
    if (sandbox.pid === undefined) {
      throw simulatedError('notFound', call, 'failed to get sandbox container task: no running task found');
    }
    const { name, namespace, uid, logDirectory } = sandbox.config;
    const reserved = `${config.name}_${name}_${namespace}_${uid}_${config.attempt}`;
    this.#assertNameFree(call, reserved);
    const { images, clock } = this.#options;
    const image = images.find(config.image);
    if (image === undefined) {
      throw simulatedError('imageNotFound', call, `failed to resolve image "${config.image}": not found`);
    }
    const reference = image.tags[0] ?? image.digests[0]!;
    const { run = {} } = images.descriptionOf(reference);
    const definition = {
      id: this.#newId(),
      reserved,
      sandboxId,
      config,
      image: reference,
      imageRef: image.digests[0]!,
      logPath: config.logPath ? `${logDirectory}/${config.logPath}` : '',
      run: typeof run === 'function' ? run(config) : run,
    };
    const container = new SimulatedContainer(definition, clock, this.#exited);
    this.#containers.set(definition.id, container);
    sandbox.containers.add(container);
    this.#names.set(reserved, definition.id);
    return definition.id;
  }

  removeContainer(id: string): void {
    const container = this.#containers.get(id);
    if (container === undefined) return;
    container.terminate(SIGKILL_EXIT_CODE);
    const { sandboxId, reserved } = container.definition;
    this.#containers.delete(id);
    this.#sandboxes.get(sandboxId)?.containers.delete(container);
    this.#names.delete(reserved);
  }

  /** Stops everything, and leaves the containers with an unknown exit status. */
  losePower(): void {
    for (const container of this.#containers.values()) container.losePower();
    for (const sandbox of this.#sandboxes.values()) this.#terminateSandbox(sandbox);
  }

  find(id: string): SimulatedContainer | undefined {
    return this.#containers.get(id);
  }

  /** Fails with `notFound`. */
  container(id: string, call: string): SimulatedContainer {
    const found = this.#containers.get(id);
    if (found === undefined) throw simulatedError('notFound', call, `container "${id}": not found`);
    return found;
  }

  /** Fails with `notFound`, or with `other` if the container is not running. */
  running(id: string, call: string): SimulatedContainer {
    const container = this.container(id, call);
    if (container.state === 'running') return container;
    throw simulatedError('other', call, `container is in CONTAINER_${container.state.toUpperCase()} state`);
  }

  /** Fails with `notFound`, and with `other` when it was started before or its sandbox is stopped. */
  startable(id: string, call: string): SimulatedContainer {
    const container = this.container(id, call);
    if (container.state !== 'created') {
      throw simulatedError('other', call, `container is in CONTAINER_${container.state.toUpperCase()} state`);
    }
    const { sandboxId } = container.definition;
    if (this.#sandboxes.get(sandboxId)?.pid !== undefined) return container;
    throw simulatedError('other', call, `sandbox container "${sandboxId}" is not running`);
  }

  /** Fails with `notFound`. */
  sandbox(id: string, call: string): SimulatedSandbox {
    const found = this.#sandboxes.get(id);
    if (found === undefined) throw simulatedError('notFound', call, `sandbox "${id}": not found`);
    return found;
  }

  sandboxes(filter: SandboxFilter): Sandbox[] {
    return selectById(this.#sandboxes, filter.id)
      .map(summarize)
      .filter((sandbox) => filter.state === undefined || sandbox.state === filter.state)
      .filter((sandbox) => hasLabels(sandbox.labels, filter.labels));
  }

  /** Returns the running containers of the pod with this IP, or else those of all hostNetwork pods. */
  listeners(host: string): SimulatedContainer[] {
    const all = [...this.#sandboxes.values()];
    const own = all.filter(({ ip }) => ip === host);
    const matching = own.length > 0 ? own : all.filter(({ config }) => config.namespaces?.network === 'node');
    return matching.flatMap(({ containers }) => [...containers]).filter(({ state }) => state === 'running');
  }

  containers(filter: ContainerFilter): SimulatedContainer[] {
    const candidates =
      filter.sandboxId === undefined
        ? selectById(this.#containers, filter.id)
        : [...(this.#sandboxes.get(filter.sandboxId)?.containers ?? [])];
    return candidates.filter(
      ({ definition, state }) =>
        (filter.id === undefined || definition.id === filter.id) &&
        (filter.state === undefined || state === filter.state) &&
        hasLabels(definition.config.labels ?? {}, filter.labels),
    );
  }

  newPid(): number {
    this.#lastPid += 1;
    return this.#lastPid;
  }

  readonly #exited = (container: SimulatedContainer, reason: string): void => {
    const { id } = container.definition;
    const at = this.#options.clock.now();
    if (reason === 'OOMKilled') this.#options.emit({ type: 'oom', id, at });
    this.#options.emit({ type: 'exited', id, at, exitCode: container.exitCode });
  };

  #terminateSandbox(sandbox: SimulatedSandbox): void {
    if (sandbox.pid === undefined) return;
    if (sandbox.ip !== undefined) this.#addresses.release(sandbox.ip);
    sandbox.ip = undefined;
    sandbox.pid = undefined;
    const at = this.#options.clock.now();
    this.#options.emit({ type: 'exited', id: sandbox.id, at, exitCode: SIGKILL_EXIT_CODE });
  }

  #assertNameFree(call: string, name: string): void {
    const owner = this.#names.get(name);
    if (owner === undefined) return;
    const text = `failed to reserve name "${name}": name "${name}" is reserved for "${owner}"`;
    throw simulatedError('alreadyExists', call, text, owner);
  }

  #newId(): string {
    this.#ids += 1;
    return this.#idPrefix + this.#ids.toString(16).padStart(ID_DIGITS - this.#idPrefix.length, '0');
  }
}

export function sandboxStatusOf(sandbox: SimulatedSandbox): SandboxStatus {
  const { config, ip, pid } = sandbox;
  const hasOwnNetwork = config.namespaces?.network !== 'node' && pid !== undefined;
  return Object.assign(summarize(sandbox), {
    ip,
    additionalIPs: [],
    netns: hasOwnNetwork ? `/proc/${pid}/ns/net` : undefined,
    pid,
    cgroupParent: config.cgroupParent,
  });
}

function summarize(sandbox: SimulatedSandbox): Sandbox {
  const { id, config, createdAt, pid } = sandbox;
  const { name, namespace, uid, attempt, labels = {}, annotations = {} } = config;
  const state = pid === undefined ? 'notReady' : 'ready';
  return { id, name, namespace, uid, attempt, state, createdAt, labels, annotations };
}

function selectById<T>(all: ReadonlyMap<string, T>, id: string | undefined): T[] {
  if (id === undefined) return [...all.values()];
  const found = all.get(id);
  return found === undefined ? [] : [found];
}

function hasLabels(labels: Labels, selector: Labels | undefined): boolean {
  return selector === undefined || Object.entries(selector).every(([key, value]) => labels[key] === value);
}
