// `npm run test:golden -- FILE [COUNT]` hashes every stored value and every message of seeded runs. It writes the hashes
// to FILE, or compares them if FILE exists. A refactoring that keeps the hashes has changed no byte and no order.
import { createHash } from 'node:crypto';
import { existsSync, readFileSync, writeFileSync } from 'node:fs';
import { BucketState } from '../../../messaging/memory/bucket-state.ts';
import { MemoryNetwork } from '../../../messaging/memory/network.ts';
import { simulateLifecycles } from './lifecycle-simulation.ts';
import { simulateOutbox } from './outbox-simulation.ts';
import { replaceMethod } from './planting.ts';
import { runSeed } from './run.ts';
import { selfTest } from './self-test.ts';

const RUNS = [
  ['workloads', selfTest],
  ['lifecycles', simulateLifecycles],
  ['outbox', (seed: number) => simulateOutbox(seed, 10)],
  ['workloads', selfTest],
  ['swarm', (seed: number) => runSeed({ seed })],
] as const;

/** With `GOLDEN_LOG=FILE`, the hashed lines are kept, so that `diff` shows where two commits diverge. */
const lines: string[] | undefined = process.env.GOLDEN_LOG ? [] : undefined;

async function hashesOf(run: () => Promise<unknown>) {
  const hashes = { stored: createHash('sha256'), messages: createHash('sha256') };
  const add = (to: keyof typeof hashes, label: string, data: Uint8Array) => {
    hashes[to].update(`${label} ${data.length} `).update(data);
    lines?.push(`${label} ${Buffer.from(data)}`);
  };
  const hooks = [
    replaceMethod(BucketState, 'append', (append) => {
      return function (this: BucketState, key: string, value: Uint8Array, ...rest: unknown[]) {
        add('stored', `${this.name} ${key} ${rest.join(' ')}`, value);
        return append.call(this, key, value, ...rest);
      };
    }),
    replaceMethod(MemoryNetwork, 'send', (send) => {
      return function (
        this: MemoryNetwork,
        from: any,
        subject: string,
        data: Uint8Array,
        ...rest: unknown[]
      ) {
        add('messages', `${this.clock.now()} ${from.name} ${subject} ${JSON.stringify(rest)}`, data);
        return send.call(this, from, subject, data, ...rest);
      };
    }),
  ];
  await run();
  for (const { remove } of hooks) remove();
  const digest = (name: keyof typeof hashes) => hashes[name].digest('hex').slice(0, 16);
  return { stored: digest('stored'), messages: digest('messages') };
}

async function main(file?: string, count = '50'): Promise<number> {
  if (!file || !(Number(count) > 0)) {
    console.error('usage: npm run test:golden -- FILE [COUNT]');
    return 2;
  }
  const expected = existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')) : undefined;
  const actual: Record<string, object> = {};
  let failed = 0;
  for (let seed = 1; seed <= Number(count); seed += 1) {
    const [name, run] = RUNS[(seed - 1) % RUNS.length]!;
    const label = `${name} ${seed}`;
    const hashes = await hashesOf(() => run(seed));
    actual[label] = hashes;
    const differing = Object.entries(hashes).filter(
      ([of, hash]) => expected && expected[label]?.[of] !== hash,
    );
    if (differing.length === 0) continue;
    failed += 1;
    console.log(`${label} differs: ${differing.map(([of]) => of).join(', ')}`);
  }
  if (lines) writeFileSync(process.env.GOLDEN_LOG!, `${lines.join('\n')}\n`);
  if (!expected) writeFileSync(file, `${JSON.stringify(actual, undefined, 2)}\n`);
  console.log(expected ? `${Number(count) - failed} passed, ${failed} failed` : `wrote ${file}`);
  return failed > 0 ? 1 : 0;
}

void main(...process.argv.slice(2)).then((code) => {
  process.exitCode = code;
});
