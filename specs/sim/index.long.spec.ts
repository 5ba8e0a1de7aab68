// Competing indexers crash and stall while actors are written, entries are deleted and tombstones are compacted.
// Each term keeps its entry or a write after the checkpoint, and every look-up finds it.
import { RUNTIME_LIMITS } from '../../actors/runtime/limits.ts';
import { Compaction } from '../../actors/runtime/store/compaction/compaction.ts';
import { advanceMark } from '../../actors/runtime/store/compaction/compaction-mark.ts';
import { readCheckpoint } from '../../actors/runtime/store/index/index-checkpoint.ts';
import { IndexReader } from '../../actors/runtime/store/index/index-reader.ts';
import { encodeTerms, indexedOf } from '../../actors/runtime/store/index/index-terms.ts';
import { IndexWriter } from '../../actors/runtime/store/index/index-writer.ts';
import { Indexer } from '../../actors/runtime/store/index/indexer.ts';
import { MISSING_HEADER_LIMITS } from '../../actors/runtime/store/index/missing-headers.ts';
import { SimCluster } from '../../lab/sim/cluster.ts';
import type { SimProcess } from '../../lab/sim/process.ts';
import { encode } from '../../messaging/envelope.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { injectLimits } from '../support/limits.ts';
import { jsonOf, missingEntries } from './support/index-invariant.ts';
import { replaceMethod } from './support/planting.ts';

const SEEDS = Array.from({ length: Number(process.env.SEEDS ?? 20) }, (_, seed) => seed);
const PLURAL = 'things_spec';
const ACTORS = 40;

const termsOf = ({ actor }: any, field?: string): Record<string, number> => ({
  ...(actor.at !== undefined && { wake: actor.at }),
  ...(field && { [`${field}-${actor[field]}`]: 0 }),
});

class Run extends SimCluster {
  readonly dice = this.random.fork('dice');
  readonly processes: SimProcess[] = [];
  field: string | undefined = 'a';
  bucket!: Bucket;
  readonly rules = {
    termsOf: (_plural: string, record: unknown) => termsOf(record, this.field),
    shapeText: () => '{}',
    schemas: (): Record<string, string> => (this.field ? { [PLURAL]: this.field } : {}),
  };

  get state() {
    return this.network.buckets.get('b')!;
  }

  get entries() {
    return this.state.snapshot('>', 0).filter(({ key }) => key.startsWith('index-'));
  }

  async startIndexer(slot: number) {
    this.processes[slot]?.crash();
    this.processes[slot] = this.newProcess(`indexer${slot}`);
    const { world } = this.processes[slot];
    const bucket = await world.store.bucket('b');
    const begin = async () => {
      const [stored, lastRevision] = [await readCheckpoint(bucket), await bucket.lastRevision()];
      const options = { world, limits: RUNTIME_LIMITS, secretPlural: 'none' };
      const compaction = new Compaction(bucket, options, true, stored.checkpoint);
      const { rules } = this;
      return new Indexer({ world, bucket, rules, stored, lastRevision, compaction, onCompactionDue() {} });
    };
    for (let indexer: Indexer | undefined; ; await world.clock.sleep(500))
      if (!indexer || indexer.isStopped) indexer = await begin().catch(() => undefined);
  }

  /** Changes an actor, and then writes it `repeats` times more. Some commits have no header, as from 0.4.0. */
  async commit(repeats = 0) {
    const { dice, bucket, rules, state } = this;
    const key = `${PLURAL}.default.t${dice.below(1 + dice.below(ACTORS))}`;
    const at = [undefined, 0, this.clock.now() + dice.below(600_000)][dice.below(3)];
    const record: any = { object: { metadata: {} }, actor: { at, a: dice.below(2), b: dice.below(2) } };
    const [now, hasHeader] = [dice.next() < 0.1 ? undefined : record, dice.next() < 0.9];
    for (let count = 0; count <= repeats; count += 1) {
      const before = state.newest(key, 0);
      const header = encodeTerms(indexedOf(rules, PLURAL, now), indexedOf(rules, PLURAL, jsonOf(before)));
      const terms = hasHeader ? header : undefined;
      if (now) await bucket.update(key, encode(now), before?.revision ?? 0, terms);
      else await bucket.delete(key, before?.revision ?? 0, undefined, undefined, terms);
    }
  }

  async deleteEntry() {
    const entry = this.entries[this.dice.below(this.entries.length || 1)];
    if (entry) this.state.append(entry.key, new Uint8Array(), 'delete', this.clock.now());
  }

  /** As a compactor of 0.4.0, which knows no checkpoint. */
  async compactTombstones() {
    const tombstones = this.state.since(1, '>', 0).filter(({ operation }) => operation === 'delete');
    await advanceMark(this.bucket, { tombstoneRevision: tombstones.at(-1)?.revision });
    for (const { key, revision } of tombstones) await this.bucket.trim(key, revision);
  }

  async disturb(indexers: number) {
    const { dice, clock } = this;
    const slot = dice.below(indexers);
    const process = this.processes[slot]!;
    const unseen = async (work: () => Promise<void>) => {
      const heal = this.addRule({ connected: (client) => !client.startsWith('indexer') });
      await work().finally(heal);
    };
    const faults = [
      () => void this.startIndexer(slot),
      () => [process.pause(), clock.after(dice.below(8_000), () => process.resume())],
      () => this.deleteEntry(),
      () => unseen(() => this.commit(70)),
      () => unseen(() => this.deleteEntry().then(() => this.compactTombstones())),
      () => Object.assign(this, { field: ['a', 'b', undefined][dice.below(3)] }),
    ];
    await faults[dice.below(faults.length)]!();
  }

  async isMissedByLookUp(term: string) {
    const { keys } = await new IndexReader(this.bucket, this.rules, this.clock).lookUp(term, {
      plural: PLURAL,
    });
    const actors = this.state.snapshot(`${PLURAL}.>`, 0);
    return actors.some((actor) => term in termsOf(jsonOf(actor), this.field) && !keys.has(actor.key));
  }
}

/** Resolves to the first violation. */
async function run(seed: number): Promise<string | undefined> {
  injectLimits(MISSING_HEADER_LIMITS, { requests: seed % 4 < 2 ? 1_000 : 0 });
  const world = new Run({ seed, shards: 1, skipIdleTime: false });
  const { dice, timeline } = world;
  world.bucket = await world.network.store('writer').bucket('b');
  const indexers = 1 + (seed % 2);
  for (let slot = 0; slot < indexers; slot += 1) void world.startIndexer(slot);
  await timeline.advance(1);
  const fate = (client: string, ...faults: any[]) =>
    client === 'writer' ? 'ok' : (faults[dice.below(200)] ?? { delayMs: dice.below(3) });
  const heal = world.addRule({
    onWrite: (client) => fate(client, 'loseRequest', 'loseReply', { delayMs: 9_000 }),
    onRead: (client) => fate(client, 'before', 'before', 'before', 'lose'),
    onWatch: (client) => fate(client, 'break', { delayMs: 300 }),
  });
  for (let step = 0; step < 120; step += 1) {
    if (step === 90) heal();
    for (let count = step < 90 ? dice.below(8) : 0; count > 0; count -= 1) await world.commit(dice.below(2));
    for (let count = 0; count < 30; count += 1)
      await world.bucket.put(`other._.k${count}-${step >> 5}`, encode({}));
    if (step < 90 && dice.next() < 0.12) await world.disturb(indexers);
    await timeline.advance(1_000);
    if (missingEntries(world.state, PLURAL, termsOf).length > 0) return 'an entry is missing';
    if (step % 4 === 0 && (await world.isMissedByLookUp(['wake', 'a-0', 'b-1'][dice.below(3)]!)))
      return 'a look-up missed an actor';
  }
  const { checkpoint } = await readCheckpoint(world.bucket);
  return (checkpoint?.revision ?? 0) > world.state.lastRevision - 300
    ? undefined
    : 'the checkpoint is behind';
}

test.each(SEEDS)('seed %i: the index misses no actor', async (seed) => {
  expect(await run(seed)).toBeUndefined();
});

test.each<[string, { prototype: object }, string, (this: any, ...args: any[]) => unknown]>([
  [
    'the checkpoint passes dirty actors',
    Indexer,
    'indexedRevision',
    function () {
      return this.revision;
    },
  ],
  [
    'the writes of others to entries are ignored',
    IndexWriter,
    'markForeignWrites',
    function () {
      this.entryWrites.length = 0;
    },
  ],
  ['a header is trusted after a gap', IndexWriter, 'distrust', () => {}],
  ['an earlier deadline keeps its entry', IndexWriter, 'fits', (has, wanted) => typeof has === typeof wanted],
  ['a record without a header is not read', IndexWriter, 'termsIn', () => ({ terms: {} })],
  ['a compacted tombstone goes unnoticed', Indexer, 'checkGap', () => {}],
  ['a new field is not built', Indexer, 'reindexChangedKinds', () => {}],
  ['a reader skips the headers after the checkpoint', IndexReader, 'readAfter', (after) => after],
])('planted bug: %s', async (_name, target, method, replacement) => {
  const bug = replaceMethod(target, method, () => replacement);
  let violation: string | undefined;
  try {
    for (let seed = 0; seed < 40 && !violation; seed += 1) violation = await run(seed);
  } finally {
    bug.remove();
  }
  expect(violation).toMatch(/miss/);
});
