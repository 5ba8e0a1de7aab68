// A clone of one commit, in which the queue runs while the checkout changes. It stays until every file has a result.
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { ensureModules } from '../npm.mjs';
import { step } from '../progress.mjs';
import { run, SetupProblem } from '../run.mjs';

const PREFIX = 'frozen-troupe-';
/** The file in the folder of results that has the path of the clone. It is written when the clone is complete. */
const POINTER = 'checkout';

function existingClone(folder) {
  const file = join(folder, POINTER);
  const path = existsSync(file) ? readFileSync(file, 'utf8') : '';
  return basename(path).startsWith(PREFIX) && existsSync(join(path, '.git')) ? path : undefined;
}

/** Resolves to the path of the clone for the results in `folder`. */
export async function frozenClone(root, commit, folder) {
  const existing = existingClone(folder);
  if (existing) return existing;
  const clone = mkdtempSync(join(tmpdir(), PREFIX));
  try {
    // Some specs run without root.
    chmodSync(clone, 0o755);
    const done = step(`cloning ${commit.slice(0, 9)} into ${clone}`);
    await git(root, 'clone', '--quiet', '--no-checkout', '.', clone);
    await git(clone, 'checkout', '--quiet', '--detach', commit);
    done();
    if (!existsSync(join(clone, 'setup/queue'))) throw new SetupProblem(`${commit.slice(0, 9)} has no queue`);
    await ensureModules(clone);
    await linkDownloads(root, clone);
    writeFileSync(join(folder, POINTER), clone);
    return clone;
  } catch (error) {
    rmSync(clone, { recursive: true, force: true });
    throw error;
  }
}

export function removeFrozenClone(folder) {
  const clone = existingClone(folder);
  if (clone) rmSync(clone, { recursive: true, force: true });
  rmSync(join(folder, POINTER), { force: true });
}

async function git(cwd, ...args) {
  const { code, output } = await run('git', args, { cwd, quiet: true });
  if (code !== 0) throw new SetupProblem(`git ${args[0]} failed: ${output.trim()}`);
}

/** Programs and releases never change in place, so the clone shares them as hard links. It downloads what it lacks. */
async function linkDownloads(root, clone) {
  const [from, to] = [root, clone].map((one) => join(one, 'node_modules/.cache'));
  mkdirSync(to, { recursive: true });
  for (const name of existsSync(from) ? readdirSync(from) : []) {
    const isDownload = /^(conda|docker|trixie|troupe(-\w{8}|-kernel)?)$/.test(name);
    const stat = statSync(join(from, name), { throwIfNoEntry: false });
    if (!isDownload && !(stat?.isFile() && stat.mode & 0o100)) continue;
    const { code } = await run('cp', ['-al', join(from, name), to], { quiet: true });
    if (code !== 0) rmSync(join(to, name), { recursive: true, force: true });
  }
}
