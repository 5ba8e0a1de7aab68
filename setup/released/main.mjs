// `npm run test:released -- [--all] [FILTER…]` checks that the programs of the last release, or of all in RELEASES, work
// with today's package, and ends with the line `N passed, N failed`.
// `npm run types:report` writes the report of the public types. See docs/releasing.md.
import { existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { ensureBuilt } from '../build.mjs';
import { ensurePackages } from '../debian.mjs';
import { builtRelease, RELEASES } from '../last-release.mjs';
import { ensureModules } from '../npm.mjs';
import { print } from '../progress.mjs';
import { passSignals, SetupProblem, Stopped } from '../run.mjs';
import { CORRECTED } from './selection.mjs';
import { verdictOf } from './verdict.mjs';

const root = join(import.meta.dirname, '../..');

function findNatsServer() {
  const directories = [...process.env.PATH.split(delimiter), '/usr/sbin'];
  return process.env.NATS_SERVER || directories.map((one) => join(one, 'nats-server')).find(existsSync);
}

function report({ passed, failures }) {
  for (const failure of failures) print(`\nFAIL ${failure}`);
  process.stdout.write(`${passed} passed, ${failures.length} failed\n`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}

async function main(args) {
  const filters = args.filter((word) => word !== '--all');
  const chosen = args.includes('--all') ? RELEASES : RELEASES.slice(0, 1);
  await ensureModules(root);
  if (!(await ensureBuilt(root))) throw new SetupProblem('the sources do not compile, see above');
  // It imports packages, which a fresh clone has only now.
  const { compareWithReleases, writeReport } = await import('./suite.mjs');
  if (filters[0] === '--write-report') return writeReport(root);
  const releases = await Promise.all(
    chosen.map(async ({ version }) => ({ version, checkout: await builtRelease(root, version) })),
  );
  if (!findNatsServer()) await ensurePackages(join(root, 'setup'));
  const work = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-released-')));
  try {
    const results = await compareWithReleases({
      root,
      releases,
      work,
      natsServer: findNatsServer(),
      filters,
    });
    const corrected = CORRECTED.filter(({ name }) => chosen.some(({ version }) => name.startsWith(version)));
    report(verdictOf(results, corrected, filters.length > 0));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

passSignals();
await main(process.argv.slice(2)).catch((error) => {
  const isExpected = error instanceof SetupProblem || error instanceof Stopped;
  report({ passed: 0, failures: [isExpected ? error.message : error.stack] });
});
