// A jest reporter that writes the counts of passed and failed specs, the titles of the latter, and the cost of each spec
// file to the file named by TROUPE_SPEC_COUNTS. If a handle that a spec leaked keeps jest from exiting, it lists the
// open handles and fails the run.
import { writeFileSync } from 'node:fs';
import { relative } from 'node:path';

/** Longer than Linux's TCP connect timeout. */
const LINGER_MS = 150_000;

export default class CountReporter {
  #lingerMs;

  constructor(_config, { lingerMs = LINGER_MS } = {}) {
    this.#lingerMs = lingerMs;
  }

  onRunComplete(_contexts, results) {
    const counts = {
      passed: results.numPassedTests,
      failed: results.numFailedTests,
      skipped: results.numPendingTests + results.numTodoTests,
      brokenFiles: results.numRuntimeErrorTestSuites,
      failures: results.testResults.flatMap(({ testResults = [] }) =>
        testResults.filter(({ status }) => status === 'failed').map(({ fullName }) => fullName),
      ),
      files: results.testResults.map(({ testFilePath, perfStats }) => ({
        path: relative('.', testFilePath),
        cpuMs: Math.round(perfStats.cpuMs ?? 0),
        wallMs: perfStats.runtime,
        specs: perfStats.specs,
      })),
    };
    writeFileSync(process.env.TROUPE_SPEC_COUNTS, JSON.stringify(counts));
    // The timer itself does not keep the process alive.
    setTimeout(() => this.#forceExit(), this.#lingerMs).unref();
  }

  #forceExit() {
    const open = process.getActiveResourcesInfo().join(', ');
    process.stderr.write(`${this.#lingerMs / 1_000} s after the last spec there is still open: ${open}\n`);
    process.exit(1);
  }
}
