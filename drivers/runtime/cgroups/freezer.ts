// Freezes cgroups for a limited time, on cgroup v1 or v2.
//
// A shell in its own session does both the freeze and the thaw. It thaws when its standard input closes or the time
// is up, so the pods continue even if the agent is killed or stopped. If only the shell is killed, the agent thaws.
// If both are, `thawPods` does when the node next starts or stops.
import { spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { normalizeCgroupPath } from '../../../actors/node/ports/cgroup-path.ts';
import { poll } from '../../../messaging/retry.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { systemPath } from '../../../messaging/system/processes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { CGROUP_ROOT, isCgroupV2 } from './cgroups.ts';

const V1 = { tree: 'freezer', control: 'freezer.state', on: 'FROZEN', off: 'THAWED', state: 'freezer.state' };
const V2 = { tree: '', control: 'cgroup.freeze', on: '1', off: '0', state: 'cgroup.events' };
export const IS_FROZEN = /^(FROZEN|frozen 1)$/m;
const POLL_MS = 5;

/** Exits with 0 only if its input closed in time. */
const GUARD = `
trap '' HUP INT TERM PIPE
seconds=$1 on=$2 off=$3
shift 3
for file; do echo "$on" > "$file"; done
timeout --foreground --signal=KILL "$seconds" cat
code=$?
for file; do echo "$off" > "$file"; done
exit $code
`;

export const freezerAt = (root: string) => (isCgroupV2(root) ? V2 : V1);

/** Implements `Cgroups.whileFrozen`. */
export async function whileFrozen(
  groups: readonly string[],
  maxMs: number,
  work: (thawed: AbortSignal) => Promise<void>,
  root = CGROUP_ROOT,
): Promise<boolean> {
  const { tree, control, on, off, state } = freezerAt(root);
  if (!existsSync(join(root, tree)))
    throw new TroupeError('SETUP', 'this machine has no freezer cgroup controller');
  const folders = groups.map((group) => join(root, tree, normalizeCgroupPath(group))).filter(existsSync);
  const files = folders.map((folder) => join(folder, control));
  const guard = spawn('sh', ['-c', GUARD, 'troupe-freezer', String(maxMs / 1_000), on, off, ...files], {
    detached: true,
    stdio: ['pipe', 'ignore', 'ignore'],
    env: { PATH: systemPath() },
  });
  const thawed = new AbortController();
  const wasInTime = new Promise<boolean>((resolve) => {
    guard.once('error', () => resolve(false)).once('exit', (code) => resolve(code === 0));
  }).finally(() => {
    thawed.abort();
    return writeEach(files, off);
  });
  // A cgroup that was removed meanwhile has no processes.
  const stateOf = (folder: string) => readFile(join(folder, state), 'utf8').catch(() => V1.on);
  const isFrozen = async () => (await Promise.all(folders.map(stateOf))).every((one) => IS_FROZEN.test(one));
  try {
    if (await poll({ clock: systemClock(), delayMs: POLL_MS }, thawed.signal, isFrozen))
      await work(thawed.signal);
  } catch (error) {
    if (!thawed.signal.aborted) throw error;
  } finally {
    guard.stdin?.destroy();
    await wasInTime;
  }
  return wasInTime;
}

/** Thaws the cgroups directly below `parent`. On cgroup v1, not even SIGKILL ends a frozen process. */
export async function thawPods(parent: string, root = CGROUP_ROOT): Promise<void> {
  const { tree, control, off } = freezerAt(root);
  const folder = join(root, tree, normalizeCgroupPath(parent));
  const entries = await readdir(folder, { withFileTypes: true }).catch(() => []);
  const files = entries.filter((entry) => entry.isDirectory()).map(({ name }) => join(folder, name, control));
  await writeEach(files, off);
}

/** A pod's cgroup can be removed at any time, so a failed write does not stop the others. */
async function writeEach(files: readonly string[], value: string): Promise<void> {
  await Promise.allSettled(files.map((file) => writeFile(file, value, { flag: 'r+' })));
}
