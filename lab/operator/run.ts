// One run of an operator on a new cluster, and the decision that the operator is idle.
//
// Idle time is counted in ticks of the cluster's virtual clock, which waits for the cluster's own work. A tick counts
// only if no request is in flight and every thread of the operator is asleep. A busy computer therefore makes a run
// longer, but does not shorten the time that the operator gets.
import { type Cluster, startCluster } from '../../library/cluster.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';
import { KINDS } from '../../schemas/built-in-kinds.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { parseDocuments } from '../../schemas/manifest.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Secret } from '../../schemas/secret.ts';
import { pathOf } from '../engine/objects.ts';
import { ProgramProcess } from '../programs/process.ts';
import { makeHome } from '../programs/real/home.ts';
import type { UnexpectedExit } from '../programs/runs.ts';
import { redactorOf } from '../reports/redaction.ts';
import type { Expectation } from './expectation.ts';
import type { OperatorFault, Traffic } from './faults.ts';
import { FaultInjector } from './injector.ts';
import type { OperatorManifests, OperatorStep, Settings } from './options.ts';
import { FaultProxy } from './proxy.ts';
import { fingerprint, stateOf } from './state.ts';

const TICK_MS = 50;
/** How often an operator that exits by itself is started again in one run. */
const MAX_RESTARTS = 5;
/** A run that has this many objects more than twice the expected number is not going to settle. */
const RUNAWAY_OBJECTS = 100;
const OUTPUT_CHARACTERS = 1_000;
/** These variables would send the operator to another cluster, such as that of the pod in which the test runs. */
const OTHER_CLUSTER = {
  KUBERNETES_SERVICE_HOST: undefined,
  KUBERNETES_SERVICE_PORT: undefined,
  KUBERNETES_MASTER: undefined,
};

/** The end of a step. */
export interface Checkpoint {
  readonly objects: readonly KubeObject[];
  readonly traffic: Traffic;
  readonly watched: readonly string[];
  /** What the manifests and the steps have applied. */
  readonly given: readonly KubeObject[];
  readonly readUids: ReadonlySet<string>;
}

/** The end of the same step without faults. */
export interface Reference {
  readonly expectation: Expectation;
  readonly watched: readonly string[];
}

export class OperatorRun {
  readonly injector: FaultInjector;
  /** How often the operator has exited by itself. */
  exits = 0;
  /** Its first exit before any fault. */
  unexpectedExit: UnexpectedExit | undefined;
  readonly #settings: Settings;
  readonly #proxy: FaultProxy;
  readonly #objects = new Map<string, KubeObject>();
  /** By their data. The output of the operator can have a value that has since been replaced. */
  readonly #secrets = new Map<string, KubeObject>();
  readonly #given: KubeObject[] = [];
  #cluster!: Cluster;
  #process: ProgramProcess | undefined;
  #requestsAtStart = 0;
  /** The hits of the fault after which the operator has had the settle time. */
  #settledHits = 0;
  /** The revision of the store right after each step, before the operator has reacted. Step 0 is the manifests. */
  readonly #revisions: number[] = [];
  #revision = 1;
  #hasChanged = true;
  #fingerprint = '';

  constructor(settings: Settings, fault?: OperatorFault, account?: string) {
    this.#settings = settings;
    this.injector = new FaultInjector(fault);
    this.#proxy = new FaultProxy(this.injector, account);
    this.#proxy.onRestart = () => void this.#process?.kill();
  }

  /** `name` varies the names and UIDs that the cluster generates. */
  async start(name: string): Promise<void> {
    const { cluster: options, seed, manifests = [] } = this.#settings;
    const clock = new ManualClock(systemClock().now());
    const own = { api: true, clock, seed: `${seed}/${name}`, trace: silentTrace };
    this.#cluster = await startCluster({ ...options, ...own });
    const { view } = this.#cluster.hosts[0]!.kernel;
    const record = (key: string): void => {
      const object = view.get(key as Parameters<typeof view.get>[0])?.record.object as KubeObject | undefined;
      if (object) this.#objects.set(key, object);
      else this.#objects.delete(key);
      if (object?.apiVersion === 'v1' && object.kind === 'Secret')
        this.#secrets.set(JSON.stringify((object as Secret).data), object);
      this.#hasChanged = true;
    };
    for (const { plural } of KINDS) for (const { key } of view.all(plural)) record(key);
    view.onChange(({ key }) => record(key));
    await this.#proxy.listen(this.#cluster.kubeconfigPath);
    await makeHome(this.#home, this.#proxy.kubeconfigPath, this.#settings.env?.HOME);
    await this.perform({ apply: manifests });
    this.#launch();
  }

  /** It is deleted with the cluster's directory. */
  get #home(): string {
    return `${this.#proxy.kubeconfigPath}-home`;
  }

  /** What RBAC has denied the operator. */
  get denials(): string[] {
    return [...this.#proxy.denials];
  }

  async perform(step: OperatorStep): Promise<void> {
    await this.#write(step);
    this.#revisions.push(this.#revision);
  }

  /** The operator starts again when the cluster has had `idleMs` for its own work, such as garbage collection. */
  async performWhileDown(step: OperatorStep): Promise<void> {
    this.injector.hits += 1;
    await this.#process!.kill();
    await this.perform(step);
    await this.#cluster.advance(this.#settings.idleMs);
    this.#launch();
  }

  /** The operator gets no watch events until the next `settle`, and then only the last one of each object. */
  async performUnseen(step: OperatorStep): Promise<void> {
    this.injector.hits += 1;
    this.#proxy.skipEvents();
    await this.perform(step);
    await this.#cluster.advance(this.#settings.idleMs);
  }

  /** Restarts the operator against an API server whose cache is as it was right after the step. */
  async restartStale(step: number): Promise<void> {
    await this.#process!.kill();
    this.#proxy.serveStale(this.#revisions[step]!);
    this.#launch();
  }

  async #write(step: OperatorStep): Promise<void> {
    if ('apply' in step) {
      for (const object of objectsOf(step.apply)) {
        const [applied] = await this.#cluster.apply(object, { fieldValidation: 'Strict' });
        this.#noteWritten(applied?.object);
        if (applied?.object) this.#given.push(applied.object as KubeObject);
        // Lets the cluster serve a new kind before the objects that use it.
        if (object.kind === 'CustomResourceDefinition') await this.#cluster.advance(TICK_MS);
      }
      return;
    }
    for (const object of objectsOf(step.delete)) {
      const group = object.apiVersion.includes('/') ? `.${object.apiVersion.split('/')[0]}` : '';
      this.#noteWritten(await this.#cluster.delete(`${object.kind.toLowerCase()}${group}`, pathOf(object)));
    }
  }

  /** The view can be behind the reply to a write. */
  #noteWritten(reply: unknown): void {
    const written = Number((reply as Partial<KubeObject> | undefined)?.metadata?.resourceVersion ?? 0);
    this.#revision = Math.max(written, this.#cluster.hosts[0]!.kernel.view.revision);
  }

  /**
   * Waits until the state is final. Errors: `TIMEOUT`; `SETUP` if the operator does not use the cluster.
   *
   * After a fault, any state is final only after `settleMs`: a slow retry can still repair it, or repeat a write. In
   * other steps, the expected state is final after `idleMs`, if the operator has opened its usual watches. With
   * `waitsForFault`, that holds only once the fault has hit.
   */
  async settle(reference?: Reference, waitsForFault = false): Promise<Checkpoint> {
    const { idleMs, settleMs, timeoutMs, signal } = this.#settings;
    const clock = systemClock();
    const deadline = clock.monotonic() + timeoutMs;
    const maxObjects = 2 * (reference?.expectation.objectCount ?? Number.POSITIVE_INFINITY) + RUNAWAY_OBJECTS;
    let [quietMs, listeningMs, delayedMs, hits] = [0, 0, 0, this.injector.hits];
    while (quietMs < settleMs && this.#objects.size <= maxObjects) {
      await Promise.all([this.#cluster.clock.sleep(TICK_MS), clock.sleep(TICK_MS)]);
      signal?.throwIfAborted();
      if (clock.monotonic() > deadline) throw this.#failure('TIMEOUT', `was not idle within ${timeoutMs} ms`);
      if (this.#pollState() || this.#restartIfEnded() || hits !== this.injector.hits) quietMs = 0;
      hits = this.injector.hits;
      if (this.#proxy.isBusy || this.#process!.isBusy) continue;
      if (this.#proxy.isHoldingEvents) {
        quietMs = 0;
        delayedMs += TICK_MS;
        if (delayedMs >= idleMs) this.#proxy.releaseEvents();
        continue;
      }
      listeningMs = quietMs > 0 && reference && this.#isListening(reference) ? listeningMs + TICK_MS : 0;
      quietMs += TICK_MS;
      if (listeningMs < idleMs || hits > this.#settledHits || (waitsForFault && hits === 0)) continue;
      if (reference?.expectation.differences([...this.#objects.values()]).length === 0) break;
      listeningMs = 0;
    }
    this.#settledHits = this.injector.hits;
    if (this.#proxy.requests === 0) throw this.#failure('SETUP', 'sent no request; it must use $KUBECONFIG');
    return {
      objects: [...this.#objects.values()],
      traffic: new Map(this.injector.traffic),
      watched: this.#proxy.watched,
      given: [...this.#given],
      readUids: new Set(this.#proxy.readUids),
    };
  }

  /** Whether the operator has exited too often to be started again. */
  get hasGivenUp(): boolean {
    return this.exits > MAX_RESTARTS;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#process?.kill();
    this.#proxy[Symbol.dispose]();
    await this.#cluster?.close();
  }

  #launch(): void {
    this.#requestsAtStart = this.#proxy.requests;
    const { command, cwd, env } = this.#settings;
    const { kubeconfigPath } = this.#proxy;
    this.#process = new ProgramProcess({
      command: command.map((word) => word.replaceAll('{kubeconfig}', kubeconfigPath)),
      cwd,
      env: { ...env, ...OTHER_CLUSTER, KUBECONFIG: kubeconfigPath, HOME: this.#home },
    });
  }

  #isListening({ watched }: Reference): boolean {
    const open = this.#proxy.watched;
    return this.#proxy.requests > this.#requestsAtStart && watched.every((target) => open.includes(target));
  }

  /** Whether the compared state has changed since the last call. Heartbeats and repeated writes do not change it. */
  #pollState(): boolean {
    if (!this.#hasChanged) return false;
    this.#hasChanged = false;
    const before = this.#fingerprint;
    this.#fingerprint = fingerprint(
      stateOf([...this.#objects.values()], { ignore: this.#settings.ignore ?? [] }),
    );
    return before !== this.#fingerprint;
  }

  /** Starts the operator again after it has ended, as a kubelet would. Returns whether it is being restarted. */
  #restartIfEnded(): boolean {
    const { ending, wasKilled } = this.#process!;
    if (ending === undefined || this.hasGivenUp) return wasKilled;
    const { fault, hits } = this.injector;
    if (!fault && this.#proxy.requests === 0) throw this.#failure('SETUP', ending);
    if (!wasKilled && (hits === 0 || fault!.type === 'rbac'))
      this.unexpectedExit ??= { ending, output: this.#output.slice(-OUTPUT_CHARACTERS) };
    if (!wasKilled) this.exits += 1;
    if (!this.hasGivenUp) this.#launch();
    return true;
  }

  get #output(): string {
    return redactorOf([...this.#secrets.values()])(this.#process?.output ?? '').trim();
  }

  #failure(code: 'SETUP' | 'TIMEOUT', problem: string): TroupeError {
    const output = this.#output;
    return new TroupeError(code, `the operator ${problem}${output ? `. Its last output:\n${output}` : ''}`);
  }
}

export function objectsOf(manifests: OperatorManifests): readonly KubeObject[] {
  if (typeof manifests !== 'string') return manifests as KubeObject[];
  return parseDocuments(manifests, 'the manifests').map(({ value }) => value as KubeObject);
}
