// Measures how many writes a second one stream takes, and whether more streams on the same server take more.
import type { World } from '../messaging/ports.ts';
import { type Figure, quantile } from './figures.ts';
import { openTestbed } from './testbed.ts';

const STREAMS = 4;
const IN_FLIGHT = 200;
const ROUNDS = 3;
const ROUND_MS = 2_000;
/** The average size of a pod's three records. */
const VALUE = new Uint8Array(1_800).fill(97);

/** `stream-writes`: four streams, with and without a sync of each write. The baseline is one stream. */
export async function streamWrites(): Promise<Figure[]> {
  const figures: Figure[] = [];
  for (const syncAlways of [true, false]) {
    await using testbed = await openTestbed({ syncAlways });
    const world = await testbed.connect('load');
    const [one, several]: [number[], number[]] = [[], []];
    for (let round = 0; round < ROUNDS; round += 1) {
      one.push(await writesPerSecond(world, 1, `a${round}`));
      several.push(await writesPerSecond(world, STREAMS, `b${round}`));
    }
    const name = `stream-writes-${syncAlways ? 'synced' : 'unsynced'}`;
    figures.push({ name, unit: 'writes/s', value: quantile(several, 0.5), baseline: quantile(one, 0.5) });
  }
  return figures;
}

async function writesPerSecond({ store }: World, streams: number, prefix: string): Promise<number> {
  const buckets = await Promise.all(
    Array.from({ length: streams }, (_, index) => store.bucket(`raw${index}`)),
  );
  const since = performance.now();
  let written = 0;
  const write = async (_: unknown, writer: number) => {
    const bucket = buckets[writer % streams]!;
    while (performance.now() - since < ROUND_MS) await bucket.update(`${prefix}.${written++}`, VALUE, 0);
  };
  await Promise.all(Array.from({ length: IN_FLIGHT }, write));
  return (written * 1_000) / (performance.now() - since);
}
