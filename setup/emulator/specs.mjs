// Runs jest in the emulated machine. Finding the specs and transpiling their sources need no special kernel, so they
// run outside first, where they are ten times faster.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { ensurePackages } from '../debian.mjs';
import { run } from '../run.mjs';
import { ensureKernel } from './kernel.mjs';
import { runInside } from './machine.mjs';

/**
 * The timeout in seconds of guest time, which advances while the guest runs or waits for this machine's files. A spec
 * that leaves a mount without its server can block jest indefinitely.
 */
const TIMEOUT_ARGS = ['-k', '10', '1200'];

/** Like `run`, for jest. The result counts are written to the file named by `env.TROUPE_SPEC_COUNTS`. */
export async function runJestInside(program, args, options) {
  const { cwd, env } = options;
  const listed = await run(program, [...args, '--listTests'], { cwd, env, quiet: true });
  const specs = listed.output.split('\n').filter((line) => line.endsWith('.spec.ts'));
  // No spec matches, so run jest outside to report the empty result.
  if (specs.length === 0) return run(program, args, options);
  await ensurePackages(import.meta.dirname);
  const kernel = await ensureKernel(cwd);
  const cache = mkdtempSync(join(tmpdir(), 'troupe-translated-'));
  try {
    const cached = `--cacheDirectory=${cache}`;
    const [jest] = args;
    const none = [
      '--testPathIgnorePatterns=/node_modules/',
      '--testNamePattern=^nothing$',
      '--runTestsByPath',
    ];
    await run(program, [jest, cached, ...none, ...specs], { cwd, quiet: true });
    const shared = dirname(env.TROUPE_SPEC_COUNTS);
    return await runInside('timeout', [...TIMEOUT_ARGS, program, ...args, cached], {
      ...options,
      kernel,
      shared,
    });
  } finally {
    rmSync(cache, { recursive: true, force: true });
  }
}
