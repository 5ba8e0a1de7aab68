// Measures what the schema of a state or a context adds to a commit, and to the start of a changed release.
import { clientOf } from '../client/index.ts';
import { inParallel } from '../messaging/parallel.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { cpuSeconds } from './process-usage.ts';
import { SCHEMA_KINDS } from './schema-machine.ts';
import { createOriginals, storeCopies, untilIndexed } from './stored-carts.ts';
import { CLUSTER, openTestbed, readReplica, terminateChild } from './testbed.ts';

const SORTS = ['Mutation', 'Handler', 'Machine'] as const;
type Name = Exclude<keyof typeof SCHEMA_KINDS, 'CheckedCart'>;

const CALLERS = Array.from({ length: 16 }, (_, at) => `a${at}`);
const CALLS_EACH = scaled(50);
const [WARM_UP_ROUNDS, ROUNDS] = [4, 10];
const IDLE_ACTORS = scaled(100_000);

/** `schema-commits`: the replica's CPU time for a commit of 1 KB. Baseline: the same kind without a schema. */
export async function* schemaCommits(): AsyncIterable<Figure> {
  await using testbed = await openTestbed({ newerServer: true });
  const client = clientOf({ ...(await testbed.connect('load')), cluster: CLUSTER });
  const kinds = SORTS.flatMap((plain) => [plain, `Checked${plain}` as const]);
  const replica = await testbed.serve({ name: 'r0', kinds });
  for (const plain of SORTS) {
    const checked = `Checked${plain}` as const;
    const microsecondsOf = async (name: Name) => {
      const kind = SCHEMA_KINDS[name];
      const add = (id: string) =>
        'of' in kind ? kind.of(client, id).add() : client.actor(kind, id).ask({ type: 'add' });
      const before = await readReplica(replica, 'cpuMs');
      // Each caller has its own actor, so no calls share a commit.
      await inParallel(CALLERS, CALLERS.length, async (id) => {
        for (let call = 0; call < CALLS_EACH; call += 1) await add(id);
      });
      return (((await readReplica(replica, 'cpuMs')) - before) * 1_000) / (CALLERS.length * CALLS_EACH);
    };
    const inTurn = async (first: Name, second: Name) => [
      await microsecondsOf(first),
      await microsecondsOf(second),
    ];
    const rounds: number[][] = [];
    for (let round = 0; round < WARM_UP_ROUNDS + ROUNDS; round += 1)
      rounds.push(
        await (round % 2 ? inTurn(checked, plain) : inTurn(plain, checked).then((all) => all.reverse())),
      );
    const median = (side: 0 | 1) =>
      quantile(
        rounds.slice(WARM_UP_ROUNDS).map((one) => one[side]!),
        0.5,
      );
    yield { name: `schema-commit-${plain.toLowerCase()}`, value: median(0), unit: 'µs', baseline: median(1) };
  }
}

/** `schema-start`: a release that checks every actor against its schema. Baseline: its next start. */
export async function* schemaStart(): AsyncIterable<Figure> {
  await using testbed = await openTestbed({ newerServer: true });
  const world = await testbed.connect('load');
  const first = await testbed.serve({ name: 'r0', kinds: ['Cart'] });
  await createOriginals(clientOf({ ...world, cluster: CLUSTER }));
  await terminateChild(first);
  await storeCopies(world, 10, IDLE_ACTORS);
  const indexer = await testbed.serve({ name: 'r0', kinds: ['Cart'] });
  await untilIndexed(world);
  await terminateChild(indexer);
  const start = async () => {
    const since = performance.now();
    const replica = await testbed.serve({ name: 'r0', kinds: ['CheckedCart'] });
    const used = { seconds: (performance.now() - since) / 1_000, cpu: cpuSeconds(replica.pid!) };
    await terminateChild(replica);
    return used;
  };
  const [changed, unchanged] = [await start(), await start()];
  yield { name: 'schema-start', value: changed.seconds, unit: 's', baseline: unchanged.seconds };
  yield { name: 'schema-start-cpu', value: changed.cpu, unit: 's', baseline: unchanged.cpu };
}
