// Clients that stay connected while the members change, and check the history of each stage.
import { renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, clientOf } from '../../../client/index.ts';
import { type ConnectedWorld, connectWithContext } from '../../../daemon/connect.ts';
import { loadContext, saveContext } from '../../../daemon/context.ts';
import { readSeeds } from '../../../daemon/nats-server/index.ts';
import { statePaths } from '../../../daemon/state/state-directory.ts';
import { libraryClient } from '../../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../../lab/history/check.ts';
import { hasSucceeded, isRefused } from '../../../lab/history/history.ts';
import { Workload } from '../../../lab/history/workload.ts';
import { credsText, newUser, userJwt } from '../../../messaging/nats/trust.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { compactStore } from '../ageing.ts';
import { CounterService } from '../outcomes/counter-service.ts';
import { until } from '../real-cluster.ts';
import type { Machine } from './machine.ts';
import { withoutRenumbering } from './renumbering.ts';

const CALLERS = Number(process.env.CALLERS ?? 200);
/** All callers write at once in each round. More frequent rounds would overload a small machine. */
const ROUND_MS = 5_000;
const STEADY_WRITERS = 5;
const STEADY_PAUSE_MS = 100;
const SETTLE_MS = 5_000;
const WRITABLE_MS = 120_000;
const clock = systemClock();

export interface StageOptions {
  /** No steady write may fail. */
  readonly planned?: boolean;
}

export class Observer implements AsyncDisposable {
  readonly #connected: ConnectedWorld;
  readonly #client: Client;
  readonly #service: CounterService;
  readonly #folder: string;
  #stages = 0;
  failures = 0;

  private constructor(connected: ConnectedWorld, service: CounterService, folder: string) {
    this.#connected = connected;
    this.#client = clientOf({ ...connected.world, cluster: connected.context.cluster });
    this.#service = service;
    this.#folder = folder;
  }

  /** Connects with the machine's present context, and a credential that the removal of that machine does not revoke. */
  static async of({ directory }: Machine, folder: string): Promise<Observer> {
    const context = (await loadContext(statePaths(directory).context))!;
    const [creds, contextFile] = [join(folder, 'observer.creds'), join(folder, 'observer.json')];
    const { publicKey, seed } = newUser();
    const user = { name: 'observer', publicKey, permissions: undefined };
    writeFileSync(creds, credsText(await userJwt(readSeeds(statePaths(directory).nats)!, user), seed), {
      mode: 0o600,
    });
    await saveContext(contextFile, { ...context, creds });
    const service = new CounterService('counters', contextFile);
    await service.start();
    const { signal } = new AbortController();
    const options = { contextFile, name: 'observer', clock, trace: silentTrace, signal };
    return new Observer(await connectWithContext(options), service, folder);
  }

  /** From now on, the clients use the machine's latest credentials when they reconnect. They keep their first CA. */
  follow({ directory }: Machine): void {
    const creds = join(this.#folder, 'observer.creds');
    symlinkSync(join(directory, 'nats/admin.creds'), `${creds}.new`);
    renameSync(`${creds}.new`, creds);
  }

  /** Runs `change` under the workload, and prints the verdict. */
  async stage(title: string, change: () => Promise<unknown>, options: StageOptions = {}): Promise<void> {
    const { planned = false } = options;
    this.#stages += 1;
    const namespace = `stage-${this.#stages}`;
    await this.#client.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: namespace } });
    const random = systemRandom();
    const clients = [libraryClient('library', this.#client, random)];
    const workload = new Workload({
      clients,
      namespace,
      clock,
      random,
      callers: CALLERS,
      intervalMs: ROUND_MS,
    });
    await workload.start(() => compactStore(this.#connected.world, this.#connected.context.cluster));
    const stop = new AbortController();
    const steady = Array.from({ length: STEADY_WRITERS }, (_, n) => this.#write(namespace, n, stop.signal));
    try {
      await clock.sleep(SETTLE_MS);
      await change();
      await clock.sleep(SETTLE_MS);
    } catch (error) {
      workload.stop();
      throw error;
    } finally {
      stop.abort();
    }
    const writes = (await Promise.all(steady)).flat();
    const history = await workload.finish();
    const findings = withoutRenumbering(checkHistory(history), history);
    const failed = writes.flatMap(({ error }) => error ?? []);
    const problems = [...summarize(findings), ...(planned ? new Set(failed) : [])];
    const { operations, watches } = history;
    const [succeeded, refused] = [hasSucceeded, isRefused].map((holds) => operations.filter(holds).length);
    const counts = `${succeeded} succeeded, ${refused} refused, ${operations.length - succeeded! - refused!} unknown`;
    const slowest = (writes.reduce((most, { ms }) => Math.max(most, ms), 0) / 1_000).toFixed(1);
    const steadyCounts = `${failed.length} of ${writes.length} steady writes failed, slowest ${slowest} s`;
    console.log(`${problems.length > 0 ? 'FAIL' : 'ok  '} ${title}: ${counts}; ${steadyCounts}`);
    if (problems.length === 0) return;
    this.failures += 1;
    const file = join(this.#folder, `${namespace}.json`);
    writeFileSync(file, JSON.stringify({ findings, operations, watches }));
    for (const line of [...problems, `history: ${file}`]) console.log(`       ${line}`);
  }

  async untilWritable(): Promise<void> {
    const object = {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { generateName: 'probe-', namespace: 'default' },
    };
    await until(
      'a write succeeds',
      () => this.#client.create(object as KubeObject).catch(() => undefined),
      WRITABLE_MS,
    );
  }

  /** Applies one object again and again, with the client's default timeout and no retry of its own. */
  async #write(
    namespace: string,
    writer: number,
    signal: AbortSignal,
  ): Promise<{ ms: number; error?: string }[]> {
    const outcomes: { ms: number; error?: string }[] = [];
    const metadata = { name: `steady-${writer}`, namespace };
    for (; !signal.aborted; await clock.sleep(STEADY_PAUSE_MS, signal)) {
      const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { n: String(outcomes.length) } };
      const startedAt = clock.monotonic();
      const error = await this.#client.apply(object).then(
        () => undefined,
        ({ message }: Error) => message,
      );
      outcomes.push({ ms: clock.monotonic() - startedAt, error });
    }
    return outcomes;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#service.kill();
    await this.#client.close();
    await this.#connected.nats.close();
  }
}
