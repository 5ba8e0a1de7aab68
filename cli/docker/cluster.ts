// A cluster in Docker: one container that runs `troupe up` in the foreground, and one volume with its state. Each start
// creates a new container, so all data belongs in the volume. They and the network carry a label, and only what has it
// is removed.
import { randomBytes } from 'node:crypto';
import { contextFlag, directoryFlag } from '../../daemon/printed-command.ts';
import { logWarnings, type Progress } from '../../daemon/reporting.ts';
import { STOP_SECONDS } from '../../daemon/supervision/systemd-unit.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';
import { adviceForDocker } from './advice.ts';
import { type Engine, findEngine, PROGRAMS } from './engine.ts';
import { ensureImage } from './image.ts';
import { VOLUME_PATH } from './locations.ts';
import { createNetwork } from './network.ts';
import { checkIsUnused, type DockerRecord, readRecord, removeRecord, writeRecord } from './record.ts';

const LABEL = 'dev.troupe.owner';
const DIRECTORY_LABEL = 'dev.troupe.directory';
const WITHOUT_DOCKER = 'For a cluster without real containers, use --runtime simulated instead of --docker.';
/** The command in the container takes a signal within a second of the first for its duplicate. */
const SECOND_SIGNAL_MS = 2_000;
const MAX_TIMER_MS = 2 ** 31 - 1;

export interface DockerOptions {
  /** The absolute state directory on this computer. */
  readonly directory: string;
  readonly env: Io['env'];
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

interface Labeled {
  readonly Labels?: Readonly<Record<string, string>> | null;
}

export class DockerCluster {
  readonly options: DockerOptions;
  readonly engine: Engine;
  #record: DockerRecord;

  private constructor(options: DockerOptions, engine: Engine, record: DockerRecord) {
    this.options = options;
    this.engine = engine;
    this.#record = record;
  }

  /** Resolves to undefined if the directory has no such cluster. Errors: `SETUP`. */
  static async open(options: DockerOptions): Promise<DockerCluster | undefined> {
    const record = readRecord(options.directory);
    if (!record) return undefined;
    const alternative =
      `Cluster "${record.cluster}" runs in a container. ` +
      'For one without, use --runtime simulated with another --cluster.';
    return new DockerCluster(options, await findEngine(options.env, [record.program], alternative), record);
  }

  /** Builds the image, and writes the record before anything that it names exists. Errors: `SETUP`. */
  static async create(
    options: DockerOptions,
    cluster: string,
    alternative = WITHOUT_DOCKER,
  ): Promise<DockerCluster> {
    const { directory, env, progress } = options;
    checkIsUnused(directory);
    const engine = await findEngine(env, PROGRAMS, alternative);
    logWarnings(progress, await earlierClusterWarnings(engine, directory));
    const image = await ensureImage(engine, options);
    // Another command may have taken the directory during the build.
    checkIsUnused(directory);
    const name = `troupe-${cluster}-${randomBytes(4).toString('hex')}`;
    const record = { cluster, program: engine.program, name, image };
    writeRecord(directory, record);
    return new DockerCluster(options, engine, record);
  }

  get record(): DockerRecord {
    return this.#record;
  }

  get name(): string {
    return this.#record.name;
  }

  /** The container in which a command works on the volume of a stopped cluster. */
  get taskName(): string {
    return `${this.name}-task`;
  }

  /** It names the node, so a backup finds its node again in a new container. */
  get hostname(): string {
    return `troupe-${this.#record.cluster}`
      .toLowerCase()
      .replaceAll('.', '-')
      .slice(0, 63)
      .replace(/-+$/, '');
  }

  get innerDirectory(): string {
    return `${VOLUME_PATH}/${this.#record.cluster}`;
  }

  /** The flag with which a printed command selects this cluster. */
  get location(): string {
    return directoryFlag(this.options.directory, this.options.env);
  }

  update(change: Partial<DockerRecord>): void {
    this.#record = { ...this.#record, ...change };
    writeRecord(this.options.directory, this.#record);
  }

  /** The directory's next cluster gets the volume, and none of this one's ports and flags. */
  forgetSettings(): void {
    const { cluster, program, name, image } = this.#record;
    this.#record = { cluster, program, name, image };
    this.update({});
  }

  /** The options of every container on the volume. */
  containerFlags(name: string): string[] {
    return [
      ...['--name', name, '--hostname', this.hostname, '--label', `${LABEL}=${this.name}`],
      ...['--privileged', '--cgroupns=private', '--pids-limit=-1', '--pull=never'],
      `--stop-timeout=${STOP_SECONDS}`,
      ...['--volume', `${this.name}:${VOLUME_PATH}`, '--env', `TROUPE_CLUSTER=${this.#record.cluster}`],
    ];
  }

  /** With another default directory, the command names its own in all advice, which {@link translate} replaces. */
  innerCommand(command: string, words: readonly string[]): string[] {
    return ['env', 'XDG_STATE_HOME=/run', 'troupe', command, `--directory=${this.innerDirectory}`, ...words];
  }

  /** Makes the commands that were printed in the container work on this computer, and select this cluster. */
  translate(text: string): string {
    const { directory, env } = this.options;
    return adviceForDocker(text, this.#record, this.location)
      .replaceAll(` --directory ${this.innerDirectory}`, () => this.location)
      .replaceAll(` --context-file ${this.innerDirectory}/context.json`, () => contextFlag(directory, env));
  }

  /** Such as `running` or `exited`; undefined without a container. Errors: `SETUP`. */
  async status(name = this.name): Promise<string | undefined> {
    const found = await this.engine.inspect<{ Config: Labeled; State: { Status: string } }>(
      'container',
      name,
    );
    if (found) this.#checkIsOwn(`container ${name}`, found.Config);
    return found?.State.Status;
  }

  async hasVolume(): Promise<boolean> {
    const found = await this.engine.inspect<Labeled>('volume', this.name);
    if (found) this.#checkIsOwn(`volume ${this.name}`, found);
    return found !== undefined;
  }

  /** The network has the cluster's name. Errors: `SETUP`. */
  async ensureNetwork(): Promise<void> {
    if (!(await this.#hasNetwork())) await createNetwork(this.engine, this.name, `${LABEL}=${this.name}`);
  }

  /** Call after the container is removed. The engine refuses while a container of the user is on the network. */
  async removeNetwork(): Promise<void> {
    if (!(await this.#hasNetwork())) return;
    await this.engine
      .call(['network', 'rm', this.name])
      .catch(({ message }: Error) =>
        logWarnings(this.options.progress, [`kept the network ${this.name}: ${message}`]),
      );
  }

  async #hasNetwork(): Promise<boolean> {
    const found = await this.engine.inspect<Labeled & { labels?: Labeled['Labels'] }>('network', this.name);
    // Podman prints the fields of a network in lower case.
    if (found) this.#checkIsOwn(`network ${this.name}`, { Labels: found.Labels ?? found.labels });
    return found !== undefined;
  }

  /** Errors: `SETUP` if the cluster has run and its volume is missing, since a new one would hide the loss. */
  async ensureVolume(): Promise<void> {
    if (await this.hasVolume()) return;
    const { cluster, program, ports } = this.#record;
    if (ports)
      throw new TroupeError(
        'SETUP',
        `the volume ${this.name} of cluster "${cluster}" is missing: connect ${program} to the engine that ` +
          `has it, or give the cluster up with "troupe down${this.location}"`,
      );
    const labels = [`--label=${LABEL}=${this.name}`, `--label=${directoryLabel(this.options.directory)}`];
    await this.engine.call(['volume', 'create', ...labels, this.name]);
  }

  /** Resolves to false if the engine cannot change the policy, as with Podman before 5.1. */
  setRestartPolicy(policy: 'no' | 'unless-stopped'): Promise<boolean> {
    return this.engine.call(['update', `--restart=${policy}`, this.name]).then(
      () => true,
      () => false,
    );
  }

  /**
   * Stops the container. The first signal gives each pod its own grace period, and with `grace` a second one ends them.
   */
  async stop(grace?: { readonly maxSeconds?: number; readonly interrupt: AbortSignal }): Promise<void> {
    const { clock, progress } = this.options;
    const status = await this.status();
    if (status === undefined || status === 'exited' || status === 'created') return;
    const step = progress.step('terminating pods and processes');
    const ended = new AbortController();
    try {
      if (status === 'paused') await this.engine.call(['unpause', this.name]);
      if (grace && (status === 'running' || status === 'paused')) {
        await this.setRestartPolicy('no');
        await this.engine.call(['kill', '--signal=INT', this.name]);
        const limitMs = Math.min((grace.maxSeconds ?? Number.POSITIVE_INFINITY) * 1_000, MAX_TIMER_MS);
        const limit = clock.sleep(limitMs, AbortSignal.any([grace.interrupt, ended.signal]));
        await Promise.race([
          this.engine.call(['wait', this.name], { signal: ended.signal }),
          Promise.all([limit, clock.sleep(SECOND_SIGNAL_MS, ended.signal)]),
        ]);
      }
      await this.engine.call(['stop', this.name], { signal: AbortSignal.timeout(2 * STOP_SECONDS * 1_000) });
    } finally {
      ended.abort();
      step.done();
    }
  }

  async removeContainer(): Promise<void> {
    if ((await this.status()) === undefined) return;
    await this.stop();
    await this.engine.call(['rm', '--volumes', this.name]);
  }

  /** Removes the container, its network, the volume with all that it holds, and the record. The image stays. */
  async remove(): Promise<void> {
    await this.removeContainer();
    await this.removeNetwork();
    if (await this.hasVolume()) await this.engine.call(['volume', 'rm', this.name]);
    await removeRecord(this.options.directory);
  }

  #checkIsOwn(description: string, { Labels }: Labeled): void {
    if (Labels?.[LABEL] !== this.name)
      throw new TroupeError('SETUP', `Troupe did not create the ${description}: rename or remove it`);
  }
}

/** Podman splits some lists at commas. */
function directoryLabel(directory: string): string {
  return `${DIRECTORY_LABEL}=${encodeURI(directory).replaceAll(',', '%2C')}`;
}

/** Such a cluster is neither adopted nor removed: its directory may have moved, or be on another computer. */
async function earlierClusterWarnings(engine: Engine, directory: string): Promise<string[]> {
  const { program } = engine;
  const names = await engine.call(['volume', 'ls', '--quiet', `--filter=label=${directoryLabel(directory)}`]);
  return (names.match(/\S+/g) ?? []).map(
    (name) =>
      `creating a new cluster, although an earlier one of ${directory} is in the volume ${name}, and may still run. ` +
      `Erase that one with "${program} rm --force ${name}; ${program} volume rm ${name}", ` +
      'or see docs/reference/docker.md to recover it.',
  );
}
