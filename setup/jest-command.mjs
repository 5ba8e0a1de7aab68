// The command line and the variables with which the suites start Jest, and the counts that it reports.
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { TOOLS } from './build.mjs';

/** In-memory clusters allocate much that they drop at once, and a larger young generation is collected less often. */
const IN_MEMORY_FLAGS = ['--max-semi-space-size=64'];
/** Short specs run much code a few times, so optimizing it costs more than it saves. Only Node.js 20 has the last flag. */
const SHORT_FLAGS = [
  '--no-turbo-inlining',
  '--no-flush-bytecode',
  ...(process.versions.node.startsWith('20.') ? ['--interrupt-budget=400000'] : []),
];

/** Jest ignores specs/kernel by default, so that they never run on this machine's kernel by mistake. */
export const INCLUDE_KERNEL_SPECS = '--testPathIgnorePatterns=/node_modules/';

/**
 * The arguments of Node.js for the specs in `folders` of specs/. Jest must exit by itself: a handle that a spec leaves
 * open is a leak, and the reporter makes it a failure.
 */
export function jestArguments(root, { folders, length = '', options = [], args }) {
  return [
    ...(length ? IN_MEMORY_FLAGS : []),
    ...(length === 'short' ? SHORT_FLAGS : []),
    TOOLS.jest,
    ...['--roots', ...folders.map((folder) => join(root, 'specs', folder))],
    '--ci',
    ...['--reporters=default', `--reporters=${join(root, 'setup/reporter.mjs')}`],
    ...options,
    '--passWithNoTests',
    ...args,
  ];
}

/** The reporter writes the file `counts`. The spec files of one run keep what they share in the directory `shared`. */
export function specVariables({ counts, shared, side = 'real', length = '' }) {
  return {
    TROUPE_SPEC_COUNTS: counts,
    TROUPE_SPEC_SHARED: shared,
    TROUPE_SPEC_SIDE: side,
    TROUPE_SPEC_LENGTH: length,
  };
}

export function countsIn(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8'));
  } catch {
    return undefined;
  }
}
