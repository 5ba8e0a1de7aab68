// `npm run test:released -- [FILTER…]` checks that the programs in the last release's manual work with today's package,
// and ends with the line `N passed, N failed`.
// `npm run types:report` writes the report of the public types. See docs/releasing.md.
import { mkdtempSync, realpathSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ensureBuilt } from '../build.mjs';
import { ensurePackages } from '../debian.mjs';
import { builtRelease } from '../last-release.mjs';
import { ensureModules } from '../npm.mjs';
import { print } from '../progress.mjs';
import { passSignals, SetupProblem, Stopped } from '../run.mjs';
import { CORRECTED } from './selection.mjs';
import { verdictOf } from './verdict.mjs';

const root = join(import.meta.dirname, '../..');

function report({ passed, failures }) {
  for (const failure of failures) print(`\nFAIL ${failure}`);
  process.stdout.write(`${passed} passed, ${failures.length} failed\n`);
  process.exitCode = failures.length === 0 ? 0 : 1;
}

async function main(filters) {
  await ensureModules(root);
  if (!(await ensureBuilt(root))) throw new SetupProblem('the sources do not compile, see above');
  // It imports packages, which a fresh clone has only now.
  const { compareWithRelease, writeReport } = await import('./suite.mjs');
  if (filters[0] === '--write-report') return writeReport(root);
  const release = await builtRelease(root);
  await ensurePackages(join(root, 'setup'));
  const work = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-released-')));
  try {
    const results = await compareWithRelease({ root, release, work, filters });
    report(verdictOf(results, CORRECTED, filters.length > 0));
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
}

passSignals();
await main(process.argv.slice(2)).catch((error) => {
  const isExpected = error instanceof SetupProblem || error instanceof Stopped;
  report({ passed: 0, failures: [isExpected ? error.message : error.stack] });
});
