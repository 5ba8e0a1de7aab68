// The results and logs of the queue for one commit, in a folder of out/system. `results.jsonl` gets a line for each job
// that ran to its end, and no line is ever replaced, so an interrupted run loses nothing and a pass erases no failure.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { appendFileSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { SetupProblem } from '../run.mjs';

const FILE = 'results.jsonl';
const KEPT_FOLDERS = 20;
/** With another value of one of these, the same commit has other results. */
const VARIABLES = ['NATS_SERVER', 'CONTAINERD_2'];

function git(root, ...args) {
  return execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 30 }).trim();
}

/** Returns the full ID of a revision. */
export function commitOf(root, revision) {
  try {
    return git(root, 'rev-parse', '--verify', '--end-of-options', `${revision}^{commit}`);
  } catch {
    throw new SetupProblem(`"${revision}" is no commit of a git repository in ${root}`);
  }
}

/** What a run in this checkout tests: `{commit, changes}`. `changes` is empty if nothing is uncommitted. */
export function subjectOf(root) {
  const commit = commitOf(root, 'HEAD');
  const untracked = git(root, 'ls-files', '-z', '--others', '--exclude-standard').split('\0').filter(Boolean);
  const stamps = untracked.map(
    (path) => `${path} ${statSync(join(root, path), { throwIfNoEntry: false })?.mtimeMs}`,
  );
  return { commit, changes: git(root, 'diff', '--binary', 'HEAD') + stamps.join('\n') };
}

/** Creates the folder for the results of `subject`. Of the others, it keeps those that were used last. */
export function resultsFolder(root, { commit, changes }) {
  const differences = changes + VARIABLES.map((name) => process.env[name] ?? '').join('');
  const digest = differences && createHash('sha256').update(differences).digest('hex').slice(0, 8);
  const node = `node${process.versions.node.split('.')[0]}`;
  const parent = join(root, 'out/system');
  const folder = join(parent, [commit.slice(0, 9), digest, node].filter(Boolean).join('-'));
  mkdirSync(folder, { recursive: true });
  const usedAt = (one) => statSync(join(one, FILE), { throwIfNoEntry: false })?.mtimeMs;
  // The results of a commit take hours, so only those of uncommitted changes and other servers expire.
  const others = readdirSync(parent)
    .filter((name) => /^\w{9}-\w{8}-node\d+$/.test(name))
    .map((name) => join(parent, name))
    .filter((one) => one !== folder && usedAt(one) !== undefined)
    .sort((a, b) => usedAt(b) - usedAt(a));
  for (const old of others.slice(KEPT_FOLDERS)) rmSync(old, { recursive: true, force: true });
  return folder;
}

/** The results in the order of their ends. A line that a power cut has torn is left out, so its job runs again. */
export function readResults(folder) {
  const file = join(folder, FILE);
  return (existsSync(file) ? readFileSync(file, 'utf8').split('\n') : []).flatMap((line) => {
    try {
      return [JSON.parse(line)];
    } catch {
      return [];
    }
  });
}

export function addResult(folder, result) {
  appendFileSync(join(folder, FILE), `\n${JSON.stringify(result)}`, { flush: true });
}

/** Returns a new path for the log of a job, relative to `folder`. */
export function newLogName(folder, id) {
  for (let attempt = 1; ; attempt += 1) {
    const name = `${id.replaceAll('/', '_')}.${attempt}.log`;
    if (!existsSync(join(folder, name))) return name;
  }
}
