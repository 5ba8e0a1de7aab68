// The audited service: two replicas and a web tier, with its deploys and kills. A site runs its processes.
import { requestRollback } from '../../../client/actor-rollback.ts';
import type { Client } from '../../../client/index.ts';
import type { App } from '../../../library/actors/index.ts';
import type { Clock, Random, World } from '../../../messaging/ports.ts';
import type { Coverage } from './coverage.ts';
import type { KindName } from './features.ts';
import { jobOf } from './job.ts';
import type { Journal } from './journal.ts';
import { kindOf } from './plan.ts';
import { type Outside, Program } from './program.ts';
import { walletOf } from './wallet.ts';

export interface SiteProcess {
  readonly clock: Clock;
  /** With `replica`, this is `serve` with those options. Otherwise it is `connectApp`. */
  open(kinds: any[], replica?: { drain?: number; limits: object }): Promise<App>;
  freeze(ms: number): Promise<void>;
  kill(): void;
}

export interface Site {
  readonly clock: Clock;
  readonly random: Random;
  /** The connection of a NATS tool, which no fault hits. */
  readonly tool: Pick<World, 'bus' | 'store'> & { readonly client: Client };
  /** The faults of the store and the network. */
  readonly faults: Record<string, () => Promise<void>>;
  /** How long the operator waits before each `retry` at the end. */
  readonly restMs: number;
  process(name: string): SiteProcess;
}

export interface Running {
  readonly process: SiteProcess;
  readonly program: Program;
  readonly app: any;
  readonly projections: any[];
}

const STARTS = 20;

export class Service implements Outside {
  readonly site: Site;
  readonly journal: Journal;
  readonly coverage: Coverage;
  readonly replicas: Running[] = [];
  web!: Running;
  fetch!: (url: string, init?: RequestInit) => Promise<Response>;
  isFixed = false;
  /** No step changes `isFixed` from now on. */
  isEnding = false;
  #release = 0;
  #isDeploying = false;
  #deploys = 0;
  #processes = 0;

  constructor(site: Site, journal: Journal, coverage: Coverage) {
    this.site = site;
    this.journal = journal;
    this.coverage = coverage;
  }

  async start(): Promise<void> {
    await this.#addReplica();
    await this.#addReplica();
    this.web = await this.connect();
    const handler = this.web.app.handler({
      authorize: ({ url }: Request) => ({ caller: new URL(url).hostname }),
    });
    this.fetch = (url, init) =>
      new Promise((resolve, reject) => {
        init?.signal?.addEventListener('abort', () => reject(init.signal!.reason));
        handler(new Request(url, init)).then(resolve, reject);
      });
  }

  kindFor(id: string, { program } = this.web) {
    return program.kinds[kindOf(id)];
  }

  actor(id: string, from = this.web) {
    return this.coverage.watch('actor', from.app.actor(this.kindFor(id, from), id));
  }

  connect(): Promise<Running> {
    return this.#open(this.#release, false);
  }

  /** Undefined while none runs. */
  anyReplica(): Running | undefined {
    return this.replicas[this.site.random.below(2)] ?? this.replicas[0];
  }

  readonly faults: Record<string, () => Promise<unknown> | undefined> = {
    freeze: () => this.anyReplica()?.process.freeze(3_000),
    'freeze beyond the lease': () => this.anyReplica()?.process.freeze(8_000),
    'freeze of the web tier': () => this.web.process.freeze(3_000),
    kill: async () => {
      const victim = this.anyReplica();
      if (!this.#remove(victim)) return;
      victim!.process.kill();
      await this.site.clock.sleep(this.site.random.below(7_000));
      await this.#addReplica();
    },
    'rolling update': () =>
      this.#deploy(async () => {
        // If a replica is refused, the update turns round.
        for (let round = 0; round < STARTS; round += 1) {
          if (!this.#outdated()) return;
          await this.#addReplica();
          await this.#stop(this.#outdated() ?? this.replicas[0]);
        }
      }),
    'stop and start': () =>
      this.#deploy(async () => {
        const stopped = await Promise.all([...this.replicas].map((one) => this.#stop(one)));
        await this.site.clock.sleep(this.site.random.below(this.site.restMs));
        await Promise.all(stopped.map(() => this.#addReplica()));
      }),
  };

  /** Ends the bugs. Work that names a method of the other release needs a release with both names. */
  async fix(): Promise<void> {
    this.journal.note('the bugs are fixed');
    this.isFixed = true;
    this.isEnding = true;
    for (const replica of this.web.program.has('renamed method') ? [...this.replicas] : []) {
      await this.#addReplica();
      await this.#stop(replica);
    }
  }

  #outdated(): Running | undefined {
    return this.replicas.find(({ program }) => program.release !== this.#release);
  }

  /** Deploys the other release, so every second deploy is a rollback. */
  async #deploy(replace: () => Promise<void>): Promise<void> {
    if (this.#isDeploying) return;
    this.#isDeploying = true;
    if (this.#release === 1) {
      for (const { kind } of Object.values(this.web.program.kinds))
        await requestRollback(this.site.tool.client, kind, { version: 1 }).catch(({ message }) =>
          this.journal.note(message),
        );
      await this.site.clock.sleep(3_000);
    }
    if (this.#deploys++ === 0) await this.#deployUnconverted();
    this.#release = 1 - this.#release;
    await replace();
    this.#isDeploying = false;
  }

  /** Tries the second release without the upgrades of its renamed or retyped fields. */
  async #deployUnconverted(): Promise<void> {
    const { program } = this.web;
    if (!program.has('upgrade') && !program.has('changed type')) return;
    for (const kind of ['Wallet', 'Job'] as const) {
      const hasActor = this.journal.lives.some(
        ({ id, endedAt }) => kindOf(id) === kind && endedAt === undefined,
      );
      // With another upgrade, only its actors would keep it from starting, and those can be deleted meanwhile.
      if (!hasActor || this.replicas.length === 0 || (kind === 'Job' && program.has('edited machine')))
        continue;
      const error = await this.#open(1, true, kind).catch((thrown) => thrown);
      if (!(error instanceof Error)) throw new Error(`${kind} has started without the upgrade of its fields`);
      this.journal.note(`a release without its upgrade does not start: ${error.message}`);
    }
  }

  #remove(replica: Running | undefined): boolean {
    return (
      this.replicas.includes(replica!) && this.replicas.splice(this.replicas.indexOf(replica!), 1).length > 0
    );
  }

  async #stop(replica: Running | undefined): Promise<void> {
    if (!this.#remove(replica)) return;
    await replica!.app.close().catch(({ message }: Error) => this.journal.note(`close fails: ${message}`));
    replica!.process.kill();
    this.journal.note('a replica has stopped');
  }

  /** A process that fails to start is restarted. A release that is refused gives way to the other. */
  async #addReplica(): Promise<void> {
    for (let start = 1; ; start += 1) {
      const release = this.#release;
      try {
        const from = this.journal.now();
        this.replicas.push(await this.#open(release, true));
        this.journal.starts.push({ from, to: this.journal.now() });
        return this.journal.note(`a replica of release ${release} has started`);
      } catch (error: any) {
        this.journal.note(`release ${release} does not start: ${error.code} ${error.message}`);
        if (start === STARTS) throw error;
        if (error.code === 'INVALID') this.#release = 1 - release;
        await this.site.clock.sleep(1_000);
      }
    }
  }

  async #open(release: number, isReplica: boolean, unconverted?: KindName): Promise<Running> {
    const process = this.site.process(`${isReplica ? 'replica' : 'client'}-${++this.#processes}`);
    const program = new Program(this, release);
    program.clock = process.clock;
    program.unconverted = unconverted;
    program.kinds.Wallet = walletOf(program);
    program.kinds.Job = jobOf(program);
    const kinds = Object.values(program.kinds);
    const limits = program.has('idle records') ? { idleRecordBytes: 1 } : {};
    program.app = process.open(
      kinds,
      isReplica ? { drain: program.has('drain') ? 5_000 : 0, limits } : undefined,
    );
    try {
      const app = this.coverage.watch('app', await program.app);
      const projected = isReplica && program.has('projection') ? kinds : [];
      const projections = await Promise.all(projected.map((kind) => this.#project(app, kind)));
      return { process, program, app, projections };
    } catch (error) {
      process.kill();
      throw error;
    }
  }

  /** The highest `sequence` of each projected actor. */
  readonly #sequences = new Map<string, number>();

  #project(app: any, kind: any): Promise<unknown> {
    const { projected } = this.journal.rest;
    const prune = (sequence: number) => {
      for (const [id, own] of this.#sequences)
        if (kindOf(id) === kind.kind.kind && own < sequence) projected.delete(id);
    };
    return app.project(kind, { name: 'audit', prune }, (changes: any[]) => {
      for (const { id, object, sequence } of changes) {
        if (sequence < (this.#sequences.get(id) ?? 0)) continue;
        this.#sequences.set(id, sequence);
        if (object) projected.set(id, Object.keys(object.status.state.applied));
        else projected.delete(id);
      }
    });
  }
}
