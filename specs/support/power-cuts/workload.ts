// What runs through the power cuts: PostgreSQL, Jobs and writes to the API. Each Job logs its start in a folder of the
// computer, which no fault reaches.
import { readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import type { StartedLab, Writes } from '../../../lab/index.ts';
import { waitLimit } from '../load.ts';
import { until } from '../real-cluster.ts';

export const RECOVERY_MS = 90_000;
const REQUEST_MS = 10_000;
const WRITE_INTERVAL_MS = 200;
const WRITES = 3;

/** A full disk evicts other pods, and keeps them off the node for five minutes. */
const CRITICAL = {
  priorityClassName: 'system-node-critical',
  tolerations: [{ operator: 'Exists' }],
  terminationGracePeriodSeconds: 0,
};
const START_POSTGRES = `export PGDATA=/data/postgres
[ -d $PGDATA ] || initdb --username=postgres --auth=trust
echo 'host all all all trust' >/tmp/hba.conf
exec postgres -h 0.0.0.0 -k '' --hba_file=/tmp/hba.conf`;

export const claim = (name: string) => ({
  apiVersion: 'v1',
  kind: 'PersistentVolumeClaim',
  metadata: { name },
  spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
});

export const DATABASE = [
  claim('db'),
  {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'db' },
    spec: {
      ...CRITICAL,
      securityContext: { runAsUser: 65534 },
      containers: [
        {
          name: 'postgres',
          image: 'postgres:local',
          command: ['sh', '-ec', START_POSTGRES],
          volumeMounts: [{ name: 'data', mountPath: '/data' }],
        },
      ],
      volumes: [{ name: 'data', persistentVolumeClaim: { claimName: 'db' } }],
    },
  },
];

/** The part of the package `pg` that is used here. */
interface Pool {
  query(sql: string, values?: unknown[]): Promise<{ rows: { n: number }[] }>;
  on(event: 'error', listener: () => void): void;
  end(): Promise<void>;
}

export interface JobOptions {
  readonly image?: string;
  readonly imagePullPolicy?: string;
  /** It is mounted at /data. */
  readonly claimName?: string;
}

/** Repeats a request until it succeeds. */
export async function eventually<T>(what: string, request: () => Promise<T | undefined>): Promise<T> {
  let last: unknown;
  const attempt = () =>
    request().catch((error: unknown): undefined => {
      last = error;
    });
  return until(what, attempt, RECOVERY_MS).catch((error: Error) => {
    throw last ? new Error(`${error.message}: ${(last as Error).message}`) : error;
  });
}

const writeOptions = () => ({ intervalMs: WRITE_INTERVAL_MS, waitMs: waitLimit(RECOVERY_MS).withinMs });

/** Creates a ConfigMap for each number. */
export function writeObjects(lab: StartedLab, cut: string): Writes {
  const metadata = (n: number) => ({ name: `${cut}-${n}`, labels: { cut } });
  const list = () => lab.client.list('configmaps', { namespace: 'default', labelSelector: `cut=${cut}` });
  return lab.writes({
    ...writeOptions(),
    name: `objects of ${cut}`,
    add: (n) => lab.client.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: metadata(n) }),
    read: async () => (await list()).items.map(({ metadata }) => metadata.name.slice(cut.length + 1)),
  });
}

export class Workload implements AsyncDisposable {
  readonly #lab: StartedLab;
  readonly #folder: string;
  readonly #db: Pool;
  readonly #writes: Writes[] = [];
  #current: Writes[] = [];
  #jobs: string[] = [];
  /** The outcomes of the Jobs that had ended before this cut. */
  #ended = new Map<string, string>();

  /** Jobs have `folder` at /outside. */
  static async start(lab: StartedLab, folder: string): Promise<Workload> {
    const { host, port } = await lab.forward('pod/db', { port: 5432, from: 'node/n1' });
    const pg: { Pool: new (options: object) => Pool } = createRequire(__filename)('pg');
    const timeouts = { connectionTimeoutMillis: REQUEST_MS, query_timeout: REQUEST_MS };
    const db = new pg.Pool({ host, port, user: 'postgres', ...timeouts });
    db.on('error', () => {});
    await eventually('the table exists', () => db.query('CREATE TABLE IF NOT EXISTS t (cut text, n int)'));
    writeFileSync(join(folder, 'starts'), '');
    return new Workload(lab, folder, db);
  }

  private constructor(lab: StartedLab, folder: string, db: Pool) {
    this.#lab = lab;
    this.#folder = folder;
    this.#db = db;
  }

  /** Resolves when rows and objects are being written, and a Job runs on the node. */
  async begin(cut: string, node: string): Promise<void> {
    this.#current = [
      this.#lab.writes({
        ...writeOptions(),
        name: `rows of ${cut}`,
        add: (n) => this.#db.query('INSERT INTO t VALUES ($1, $2)', [cut, n]),
        read: async () =>
          (await this.#db.query('SELECT n FROM t WHERE cut = $1', [cut])).rows.map(({ n }) => n),
      }),
      writeObjects(this.#lab, cut),
    ];
    this.#writes.push(...this.#current);
    await this.startJob(`${cut}-long`, node, `until [ -e /outside/${cut}.end ]; do sleep 1; done`);
    await Promise.all([this.untilStarted(`${cut}-long`), this.untilWritten()]);
  }

  async untilWritten(): Promise<void> {
    await Promise.all(this.#current.map((writes) => writes.acknowledged(WRITES)));
  }

  /**
   * Checks the writes since `begin`, and that every Job ends, keeps its outcome through the next cut, and has started at
   * most once. The Job of `begin` must fail if its node has stopped or lost power, and complete otherwise.
   */
  async end(cut: string, isInterrupted: boolean): Promise<void> {
    await Promise.all(this.#current.map((writes) => writes.check()));
    writeFileSync(join(this.#folder, `${cut}.end`), '');
    for (const [name, outcome] of this.#ended) {
      expect([name, await this.outcomeOf(name)]).toEqual([name, outcome]);
      await this.#lab.client.delete('jobs', name, { propagationPolicy: 'Background' }).catch(() => {});
    }
    this.#ended = new Map();
    for (const name of this.#jobs.splice(0)) this.#ended.set(name, await this.outcomeOf(name));
    expect(this.#ended.get(`${cut}-long`)).toBe(isInterrupted ? 'Failed' : 'Complete');
    expect(this.#starts().filter((name, index, all) => all.indexOf(name) !== index)).toEqual([]);
  }

  /** A later cut must not lose what an earlier one kept. */
  async checkAllWrites(): Promise<void> {
    for (const writes of this.#writes) await writes.check();
  }

  async startJob(name: string, node: string, script: string, options: JobOptions = {}): Promise<void> {
    const { image = 'busybox', imagePullPolicy = 'IfNotPresent', claimName } = options;
    const volumes = [
      { name: 'outside', hostPath: { path: this.#folder } },
      ...(claimName ? [{ name: 'data', persistentVolumeClaim: { claimName } }] : []),
    ];
    const command = ['sh', '-ec', `echo ${name} >>/outside/starts; ${script}`];
    const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
    const spec = {
      ...CRITICAL,
      restartPolicy: 'Never',
      nodeSelector: { 'kubernetes.io/hostname': node },
      containers: [{ name: 'main', image, imagePullPolicy, command, volumeMounts }],
      volumes,
    };
    const job = { apiVersion: 'batch/v1', kind: 'Job', metadata: { name } };
    await this.create({ ...job, spec: { backoffLimit: 0, template: { spec } } });
    this.#jobs.push(name);
  }

  /** Fails unless the script succeeds. */
  async runJob(name: string, node: string, script: string, options?: JobOptions): Promise<void> {
    await this.startJob(name, node, script, options);
    const outcome = await this.outcomeOf(name);
    if (outcome !== 'Complete') throw new Error(`the Job ${name} failed: ${await this.#describe(name)}`);
  }

  async create(object: Parameters<StartedLab['client']['create']>[0]): Promise<void> {
    const create = () =>
      this.#lab.client.create(object).catch((error: { code?: string }) => {
        if (error.code !== 'ALREADY_EXISTS') throw error;
        return true;
      });
    await eventually<unknown>('the object is created', create);
  }

  hasStarted(name: string): boolean {
    return this.#starts().includes(name);
  }

  async untilStarted(name: string): Promise<void> {
    await this.#waitFor(name, 'starts', async () => this.hasStarted(name) || undefined);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#current.map((writes) => writes.stop()));
    await this.#db.end();
  }

  #starts(): string[] {
    return readFileSync(join(this.#folder, 'starts'), 'utf8').split('\n').filter(Boolean);
  }

  outcomeOf(name: string): Promise<string> {
    return this.#waitFor(name, 'ends', async () => {
      const { status } = await this.#lab.client.resource('jobs').get(name);
      return status?.conditions?.find(({ type }) => ['Complete', 'Failed'].includes(type))?.type;
    });
  }

  #waitFor<T>(name: string, what: string, request: () => Promise<T | undefined>): Promise<T> {
    return eventually(`the Job ${name} ${what}`, request).catch(async (error: Error) => {
      throw new Error(`${error.message}: ${await this.#describe(name)}`);
    });
  }

  #describe(job: string): Promise<string> {
    return this.#lab.client
      .list('pods', { namespace: 'default', labelSelector: `job-name=${job}` })
      .then(({ items }) => JSON.stringify(items.map(({ status }) => status)), String);
  }
}
