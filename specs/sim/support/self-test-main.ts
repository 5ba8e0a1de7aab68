// `npm run test:seeds -- FIRST [LAST]` runs a range of self-test seeds. A single seed also prints the end of its log.
import { selfTest } from './self-test.ts';

async function main(first = Number.NaN, last = first): Promise<number> {
  if (!Number.isInteger(first) || !Number.isInteger(last) || last < first) {
    console.error('usage: npm run test:seeds -- FIRST [LAST]');
    return 2;
  }
  const failed = new Set<number>();
  let seed = first;
  const fail = (text: unknown) => {
    failed.add(seed);
    console.log(`seed ${seed} failed\n${text}`);
  };
  process.on('unhandledRejection', (error) => fail(`unhandled rejection: ${(error as Error).stack}`));
  for (; seed <= last; seed += 1) {
    const { failure, world } = await selfTest(seed);
    if (first === last) console.log(`${world.history.last().join('\n')}\ntrace hash ${world.trace.hash}`);
    if (failure) fail(failure);
    if (seed % 50 === 0 || seed === last) console.log(`seeds ${first} to ${seed}: ${failed.size} failed`);
  }
  return failed.size > 0 ? 1 : 0;
}

void main(...process.argv.slice(2).map(Number)).then((code) => {
  process.exitCode = code;
});
