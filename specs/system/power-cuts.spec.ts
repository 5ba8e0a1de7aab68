// Troupe under its own lab. One member, and then three, lose power while a database, Jobs and writes to the API run.
// A cut discards all that Troupe has not synced. specs/README.md describes the variables.
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ownEntry, ownRemoval, readMembership } from '../../daemon/members/list.ts';
import type { StartedLab } from '../../lab/index.ts';
import { keepLogs } from '../../lab/machines/logs.ts';
import type { LabPlan } from '../../lab/machines/plan.ts';
import { setUpLab } from '../../lab/machines/testing/setup.ts';
import type { Image } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import type { Random } from '../../messaging/ports.ts';
import { ociArchive } from '../support/image-archives.ts';
import { waitLimit } from '../support/load.ts';
import { newerServer } from '../support/newer-server.ts';
import { writePostgresImage } from '../support/power-cuts/images.ts';
import { Members, startUntilChanges } from '../support/power-cuts/members.ts';
import { MOMENTS, type Scene } from '../support/power-cuts/moments.ts';
import { DATABASE, eventually, RECOVERY_MS, Workload, writeObjects } from '../support/power-cuts/workload.ts';

const SEEDS = (process.env.SEED ?? '1').split(',');
const CUTS = process.env.CUTS ?? '8,4';
if (!/^\d+(,\d+)?$/.test(CUTS))
  throw new Error(`CUTS must be one or two numbers, such as 8,4, and is "${CUTS}"`);
const [ON_ONE = 0, ON_THREE] = CUTS.split(',').map(Number);
const NAMES = process.env.MOMENTS?.split(',') ?? Object.keys(MOMENTS);
/** About as many as `up` makes in the state directory and its `nats`. */
const CHANGES_OF_A_START = 45;
const CUT_MS = 900_000;

const shared = mkdtempSync(join(tmpdir(), 'troupe-power-cuts-'));
const images = [join(shared, 'busybox.tar'), join(shared, 'postgres.tar')];
let busybox: Image;

jest.setTimeout((2 + ON_ONE + (ON_THREE ?? 0)) * CUT_MS);
beforeAll(async () => {
  busybox = await buildBusybox(shared);
  writeFileSync(images[0]!, await ociArchive(busybox, 'busybox:latest'));
  await writePostgresImage(images[1]!);
});
beforeEach(() => {
  process.env.NATS_SERVER = newerServer.NATS_SERVER;
});
afterAll(() => rmSync(shared, { recursive: true }));

/** Each moment comes once before any comes again. */
function* momentsOf(random: Random): Generator<string, never> {
  for (;;)
    for (const left = [...NAMES]; left.length > 0; ) yield left.splice(random.below(left.length), 1)[0]!;
}

class Run {
  readonly #seed: string;
  readonly #work: string;
  readonly #moments: Generator<string, never>;
  readonly #nodes = ['n1'];
  #cuts = 0;
  #recoveries = 0;
  #members!: Members;
  #lab!: StartedLab;
  #workload!: Workload;

  constructor(seed: string) {
    this.#seed = seed;
    this.#work = mkdtempSync(join(shared, 'run-'));
    this.#moments = momentsOf(seededRandom(seed));
  }

  async run(): Promise<void> {
    const count = ON_THREE === undefined ? 1 : 3;
    const options = {
      nodes: count,
      images,
      manifests: DATABASE,
      // The lab does not know of the cuts that halt a machine directly.
      strict: false,
      profile: 'troupe' as const,
      setupTimeoutMs: waitLimit(RECOVERY_MS).withinMs,
    };
    await using lab = await setUpLab(options, { count, startFirst: (plan) => this.#startFirst(plan) });
    this.#lab = lab;
    try {
      await using workload = await Workload.start(lab, this.#work);
      this.#workload = workload;
      for (let left = ON_ONE; left > 0; left -= 1) await this.#cutAtNextMoment();
      if (ON_THREE !== undefined) await this.#grow();
      for (let left = ON_THREE ?? 0; left > 0; left -= 1) await this.#cutAtNextMoment();
      await workload.checkAllWrites();
    } catch (cause) {
      const logs = keepLogs(this.#members.plan);
      throw new Error(`cut ${this.#cuts}: ${(cause as Error).message}\nThe logs are in ${logs}`, { cause });
    }
  }

  #nextCut(): { id: string; random: Random } {
    this.#cuts += 1;
    return { id: `cut${this.#cuts}`, random: seededRandom(`${this.#seed}/${this.#cuts}`) };
  }

  #log(moment: string, victims: readonly string[], point: string): void {
    const what = `${victims.join(' ')} of ${this.#nodes.length}, ${moment}, ${point}`;
    process.stderr.write(`seed ${this.#seed}, cut ${this.#cuts}: ${what}\n`);
  }

  /** The machine starts by itself once the command has stored its settings. Otherwise the command is repeated. */
  async #cutDuringStart(name: string, victims: string[], random: Random, start: () => Promise<unknown>) {
    const folders = [this.#members.path(name), this.#members.path(name, 'nats')];
    const halt = this.#members.halterOf(victims);
    const { reached, outcome } = startUntilChanges(folders, 1 + random.below(CHANGES_OF_A_START), start);
    const point = await reached;
    halt();
    this.#log(name === 'n1' ? 'first start' : `join of ${name}`, victims, point);
    await this.#members.cutAndBoot(victims);
    const isAcknowledged = await outcome;
    const has = (file: string) => existsSync(this.#members.path(name, file));
    if (!isAcknowledged && !has('nats/encryption.json')) {
      // The lab starts a machine that has a plan. `up` installs its unit later, when it has recorded the store's key.
      if (has('up.json')) await this.#members.run(name, ['stop']);
    } else if (name === 'n1' || (await this.#hasJoined(name))) return;
    else if (isAcknowledged) throw new Error(`the join of ${name} was acknowledged, and then cancelled`);
    else await this.#members.run(name, ['down', '--yes']);
    if (name !== 'n1') await this.#workload.untilWritten();
    await start();
  }

  /** False if the other members have cancelled the join. */
  #hasJoined(name: string): Promise<boolean> {
    return eventually(`the join of ${name} ends`, async () => {
      const membership = readMembership(this.#members.path(name, 'nats'))!;
      if (ownRemoval(membership)) return false;
      return ownEntry(membership)!.joining ? undefined : true;
    });
  }

  async #startFirst(plan: LabPlan): Promise<void> {
    const members = new Members(plan, this.#work);
    this.#members = members;
    const args = [...members.up('n1'), '--sync-always', '--cluster', plan.cluster];
    await this.#cutDuringStart('n1', ['n1'], this.#nextCut().random, () => members.run('n1', args));
    await eventually('the cluster answers', () => members.run('n1', ['keys', 'list']));
  }

  /** One of the two joins is cut. */
  async #grow(): Promise<void> {
    const { id, random } = this.#nextCut();
    const members = this.#members;
    await this.#workload.begin(id, 'n1');
    const token = /TROUPE_TOKEN=(\S+)/.exec(
      await members.run('n1', ['member', 'invite', '--uses', '3']),
    )![1]!;
    const interrupted = ['n2', 'n3'][random.below(2)];
    let hasLostPower = false;
    for (const name of ['n2', 'n3']) {
      const args = [...members.up(name), '--sync-always', '--join'];
      const start = () => members.run(name, args, token);
      const victims = [[name], ['n1'], [...this.#nodes, name]][random.below(3)]!;
      hasLostPower ||= name === interrupted && victims.includes('n1');
      await (name === interrupted ? this.#cutDuringStart(name, victims, random, start) : start());
      this.#nodes.push(name);
    }
    await this.#untilRecovered(this.#nodes, 'IfNotPresent');
    await this.#workload.end(id, hasLostPower);
  }

  async #cutAtNextMoment(): Promise<void> {
    const { id, random } = this.#nextCut();
    const [lab, workload, moment] = [this.#lab, this.#workload, this.#moments.next().value];
    const node = this.#nodes[random.below(this.#nodes.length)]!;
    const isAll = random.below(2) === 0;
    const victims = isAll ? this.#nodes : [node];
    let halt = this.#members.halterOf(victims);
    let isInterrupted = true;
    const cut: Scene['cut'] = async (point, whileOff, imagePullPolicy = 'Never') => {
      halt();
      this.#log(moment, victims, point);
      const fault = await lab.inject({ type: 'node-kill', ...(isAll ? { count: 'all' } : { target: node }) });
      expect(fault.targets.toSorted()).toEqual(victims);
      await whileOff?.();
      await fault.heal();
      await this.#untilRecovered(victims, imagePullPolicy);
      halt = this.#members.halterOf(victims);
    };
    const restart: Scene['restart'] = async (point, keepsContainers) => {
      isInterrupted = !keepsContainers;
      this.#log(moment, [node], point);
      await this.#members.run(node, ['stop', ...(keepsContainers ? ['--keep-containers'] : [])]);
      await this.#members.run(node, ['up', '--detach', '--wait', `${CUT_MS / 3_000}s`]);
      await this.#untilRecovered([node], 'Never');
    };
    await workload.begin(id, node);
    const scene = { lab, members: this.#members, workload, random, busybox, work: this.#work, id, node };
    await MOMENTS[moment]!({ ...scene, cut, restart });
    await workload.end(id, isInterrupted);
  }

  async #untilRecovered(victims: readonly string[], imagePullPolicy: string): Promise<void> {
    await this.#workload.untilWritten();
    this.#recoveries += 1;
    const name = (node: string) => `boot${this.#recoveries}-on-${node}`;
    await Promise.all(
      victims.map((node) => this.#workload.runJob(name(node), node, 'true', { imagePullPolicy })),
    );
    if (this.#nodes.length > 1) await this.#untilHealthy();
  }

  async #untilHealthy(): Promise<void> {
    await eventually('every member is healthy', () => this.#members.run('n1', ['member', 'list']));
  }
}

test.each(SEEDS)(
  'after each power cut or stop, machines start and run their images, writes are kept, and no Job runs twice (seed %s)',
  async (seed) => {
    const warnings = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
    await new Run(seed).run();
    // A stall syncs the disk when it begins. Every other cut must be able to lose data.
    const texts = warnings.mock.calls.map(([warning]) => String(warning));
    expect(texts.filter((text) => /loses no data/.test(text) && !/stalled/.test(text))).toEqual([]);
  },
);

test('without synced writes, a cut loses acknowledged ones, and the member starts and reports that', async () => {
  let members!: Members;
  async function startFirst(plan: LabPlan): Promise<void> {
    members = new Members(plan, shared);
    await members.run('n1', [...members.up('n1'), '--no-sync-always', '--cluster', plan.cluster]);
  }
  await using lab = await setUpLab(
    { nodes: 1, profile: 'troupe', strict: false, accept: ['writes:objects of unsynced'] },
    { count: 1, startFirst },
  );
  const writes = writeObjects(lab, 'unsynced');
  await writes.acknowledged(20);
  await (await lab.inject({ type: 'node-kill', target: 'n1' })).heal();
  await writes.acknowledged(1);
  await expect(writes.check()).rejects.toMatchObject({
    result: { lost: expect.arrayContaining([expect.any(Number)]) },
  });
  expect(readFileSync(members.path('n1', 'up.log'), 'utf8')).toContain('the store lost unsynced writes');
});
