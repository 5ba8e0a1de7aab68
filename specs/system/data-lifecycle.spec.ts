// No operation loses or revives what users stored. The last release fills a store with every sort of data, and ages it.
// A seeded sequence of operations follows. After each, all data is compared with a model, and more is written.
// specs/README.md describes the variables.
import { execFileSync } from 'node:child_process';
import { seededRandom } from '../../messaging/memory/index.ts';
import { drawOperations, OPERATIONS } from '../support/data-lifecycle/operations.ts';
import { Run } from '../support/data-lifecycle/run.ts';
import { Site } from '../support/data-lifecycle/site.ts';
import { npmEnvironment } from '../support/installed-package.ts';

const { YOUNG, SEED = YOUNG ? '4' : '4,2', STEPS, SEQUENCE } = process.env;
const STEP_MS = 300_000;
const STARTS = [
  { title: 'a service without a cluster', hasOwnServer: true, machines: 0, isEncrypted: false },
  { title: 'one machine', hasOwnServer: false, machines: 1, isEncrypted: false },
  { title: 'three members', hasOwnServer: false, machines: 3, isEncrypted: false },
];
const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();

for (const seed of SEED.split(',').map(Number)) {
  const start = STARTS[seed % STARTS.length]!;
  // In the default run, three members are only upgraded and cleaned.
  const steps = Number(STEPS ?? (start.machines === 3 && !process.env.SEED ? 1 : 6));
  const operations = SEQUENCE?.split(',') ?? drawOperations(seededRandom(seed), start, steps);
  if (!SEQUENCE && !YOUNG) operations.splice(1, 0, 'clean');

  test.concurrent(
    `seed ${seed}: ${start.title} keeps all data through ${operations.join(', ')}`,
    async () => {
      await using site = new Site(seed, lastRelease);
      const run = new Run(site, seed);
      const step = async (name: string, work: () => Promise<void>) => {
        const startedAt = Date.now();
        await work().catch(({ message }) => Promise.reject(new Error(`${name}: ${message}\n${site.logs()}`)));
        process.stderr.write(`seed ${seed}: ${name}: ${Math.round((Date.now() - startedAt) / 1_000)} s\n`);
      };
      await step('filling', async () => {
        await (start.hasOwnServer ? site.startOwnServer() : site.startFirstMachine());
        if (start.machines === 3) await OPERATIONS.grow!.apply(run);
        await run.round();
      });
      if (!YOUNG) await step('ageing', () => run.age());
      for (const name of operations) {
        await step(name, () => OPERATIONS[name]!.apply(run));
        await step(`the data after ${name}`, () => run.round());
      }
    },
    (operations.length + 4) * STEP_MS,
  );
}
