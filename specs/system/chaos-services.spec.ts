// The lab's own report fails six services with a bug, each for the right reason, and passes their correct twins. The
// twins share a test, which runs with the commands of the lab's guide. RUNS=3 runs each service three times.
import { cpSync, readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import type { Report } from '../../lab/reports/report.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage, installPackage } from '../support/installed-package.ts';

jest.setTimeout(900_000);

const CHECKOUT = join(__dirname, '../..');
const UNSHIPPED = `${CHECKOUT}/specs/support/chaos/services`;
const SHIPPED = ['transfer', 'order'];
const read = (path: string) => readFileSync(path, 'utf8');
const GUIDE = read(`${CHECKOUT}/docs/guides/lab.md`);
const COMMANDS = /## Test your own service.*?```sh\n(.*?)```/s.exec(GUIDE)![1]!;
const RUNS = Array.from({ length: Number(process.env.RUNS ?? 1) }, (_, index) => index + 1);

const BUGS = [
  ['charge', 'a double charge after a lost reply', /^charges: \d+ duplicated/],
  ['transfer', 'half a transfer', /^the accounts hold 10,000 in total.*999\d !== 10000/s],
  ['price', 'a stale read', /^a read returns the last price\W+[^\n]*the price is stale/],
  ['order', 'a dual write', /^every order has a shipment.*^- +2$/ms],
  [
    'liveness',
    'a liveness probe that asks the database',
    /no fault caused\n.*Container app failed liveness probe/,
  ],
  ['shutdown', 'no graceful shutdown', /^requests: \d+ of \d+ .*failed/],
] as const;

let project: InstalledPackage;

beforeAll(async () => {
  project = await installPackage();
  for (const name of ['pg', 'esbuild', '.bin/esbuild'])
    symlinkSync(`${CHECKOUT}/node_modules/${name}`, `${project.directory}/node_modules/${name}`);
}, INSTALL_TIMEOUT_MS);
afterAll(() => project?.remove());

/** `failure` has the output of a test that has failed. */
async function runService(name: string, twin: 'buggy' | 'fixed', run: number) {
  const directory = `${project.directory}/${name}-${twin}-${run}`;
  cpSync(`${project.directory}/node_modules/troupe/examples/chaos`, `${directory}/chaos`, {
    recursive: true,
  });
  const isShipped = SHIPPED.includes(name);
  if (!isShipped) cpSync(`${UNSHIPPED}/${name}.test.mjs`, `${directory}/chaos/${name}.test.mjs`);
  const commands = COMMANDS.replaceAll('transfer', name)
    .replace('buggy', twin)
    .replace('chaos/services', isShipped ? '$&' : UNSHIPPED);
  const script = `PATH="$PWD/node_modules/.bin:$(dirname "$1"):$PATH"; cd "$0"; ${commands}`;
  const failure = await project.run('sh', '-ec', script, directory, process.execPath).then(
    () => undefined,
    ({ message }: Error) => message,
  );
  try {
    const report: Report = JSON.parse(read(`${directory}/out/${name}/report.json`));
    return { failure, report, junit: read(`${directory}/out/${name}/junit.xml`) };
  } catch (cause) {
    throw new Error(`the test has left no report: ${failure}`, { cause });
  }
}

test.each(['transfer.test.mjs', 'app.yaml'])('the guide shows %s as it is', (file) => {
  expect(GUIDE).toContain(read(`${CHECKOUT}/examples/chaos/${file}`));
});

test('the guide shows the faults of order.test.mjs as they are', () => {
  const [, lines] = /## Choose a fault.*?```js\n(.*?)```/s.exec(GUIDE)!;
  expect(read(`${CHECKOUT}/examples/chaos/order.test.mjs`).replace(/^ {2}/gm, '')).toContain(lines);
});

describe.each(RUNS)('run %i', (run) => {
  for (const [name, bug, reason] of BUGS) {
    test.concurrent(`${name}: the report fails ${bug}`, async () => {
      const { failure, report, junit } = await runService(name, 'buggy', run);
      const { violation, steps, findings } = report.failures[0]?.example ?? report.passingExample!;
      const found = violation?.message ?? findings.flatMap((one) => [one.message, one.details]).join('\n');
      expect(found || failure || 'passed').toMatch(reason);
      expect(violation?.atMs ?? Number.POSITIVE_INFINITY).toBeGreaterThanOrEqual(steps[0]!.spans[0]!.startMs);
      expect(report.verdict).toBe('failed');
      expect(junit).toContain('<failure');
      expect(failure).toBeDefined();
    });

    test.concurrent(`${name}: the report passes the correct twin`, async () => {
      const { failure, report, junit } = await runService(name, 'fixed', run);
      expect(failure).toBeUndefined();
      expect(report).toMatchObject({ passed: true, failures: [], warnings: [] });
      expect(junit).not.toMatch(/<failure|<error|<skipped/);
    });
  }
});
