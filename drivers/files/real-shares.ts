// Finds the share that a path leads to, and checks that it answers. A share is a file system that depends on a server,
// such as NFS or FUSE, so any call on it can block for ever. Node.js cannot cancel such a call, has four threads for
// all of them, and cannot exit while one is blocked. So only child processes touch a share.
import { readFile, readlink, realpath } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { VolumeProblem } from '../../actors/node/ports/volumes.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { type MountEntry, visibleMounts } from '../../messaging/system/mount-table.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';

export const SHARE_LIMITS = {
  /** A share that takes longer for one call counts as hung. */
  answerMs: 10_000,
  /** The pause between two checks. Meanwhile, calls on a hung share fail at once. */
  recheckMs: 5_000,
};

const DISK_TYPE = /^(ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|vfat|exfat|ntfs3|squashfs|erofs|iso9660)$/;
const KERNEL_TYPE =
  /^((tmp|devtmp|ram|root|sys|ns|debug|trace|security|config|hugetlb)fs|overlay|proc|cgroup2?|devpts|mqueue|bpf)$/;
/** The image of a loop device can be on a share. */
const NETWORK_DEVICE = /^\/dev\/(loop|nbd|rbd|drbd|longhorn)/;
const MAX_SYMLINKS = 40;
const CHECKS_IN_FLIGHT = 8;

export class HungShare extends VolumeProblem {
  constructor({ type, source }: MountEntry, path: string) {
    super(`${path} is on a file system that does not respond: ${source} (${type})`);
  }
}

let lastTable = { text: '', shares: new Map<string, MountEntry>() };

/** By mount point. The root file system never counts, since no process runs without it. */
async function mountedShares(): Promise<ReadonlyMap<string, MountEntry>> {
  const text = process.platform === 'linux' ? await readFile('/proc/self/mountinfo', 'utf8') : '';
  if (text === lastTable.text) return lastTable.shares;
  const mounts = visibleMounts(text);
  const root = mounts.find(({ point }) => point === '/');
  const shares = mounts.filter(
    ({ device, type, source }) =>
      device !== root?.device &&
      (DISK_TYPE.test(type) ? NETWORK_DEVICE.test(source) : !KERNEL_TYPE.test(type)),
  );
  lastTable = { text, shares: new Map(shares.map((share) => [share.point, share])) };
  return lastTable.shares;
}

/** The innermost share on the way to the path. Follows symbolic links until it reaches a share, and touches none. */
export async function shareOf(path: string): Promise<MountEntry | undefined> {
  const shares = await mountedShares();
  const names = resolve(path).split('/');
  let share: MountEntry | undefined;
  let current = '/';
  let links = 0;
  for (let name = names.shift(); name !== undefined && links <= MAX_SYMLINKS; name = names.shift()) {
    const next = join(current, name);
    share = shares.get(next) ?? share;
    const target = share || next === current ? undefined : await readlink(next).catch(() => undefined);
    if (target === undefined) {
      current = next;
      continue;
    }
    links += 1;
    if (target.startsWith('/')) current = '/';
    names.unshift(...target.split('/'));
  }
  return share;
}

/** Whether each share answers, while it is being asked or counts as hung. By device, to include bind mounts. */
const verdicts = new Map<string, Promise<boolean>>();
/** The devices of the shares that have hung, and have not answered a check since. */
const suspects = new Set<string>();

/** Counts the share as hung until the process that waits for it has exited, which even SIGKILL cannot always force. */
export function markHung({ device }: MountEntry, exited: Promise<unknown>): void {
  const verdict = Promise.resolve(false);
  verdicts.set(device, verdict);
  suspects.add(device);
  const forget = () => verdicts.get(device) === verdict && verdicts.delete(device);
  void exited.then(() => setTimeout(forget, SHARE_LIMITS.recheckMs).unref());
}

/** Asks with statfs(2), which no cache answers. An error is an answer too. Never rejects. */
export function isAnswering(share: MountEntry, path: string): Promise<boolean> {
  const known = verdicts.get(share.device);
  if (known) return known;
  // The kernel answers for a disk without asking its device.
  if (isOnDevice(share)) return Promise.resolve(true);
  const hung = new AbortController();
  const timer = setTimeout(() => hung.abort(), SHARE_LIMITS.answerMs);
  const asking = runProgram(
    'stat',
    ['--file-system', '--', path],
    undefined,
    2 * SHARE_LIMITS.answerMs,
    hung.signal,
  );
  const verdict: Promise<boolean> = asking.then(({ exited }) => {
    clearTimeout(timer);
    if (exited) markHung(share, exited);
    else if (verdicts.get(share.device) === verdict) verdicts.delete(share.device);
    return !exited;
  });
  verdicts.set(share.device, verdict);
  return verdict;
}

export const isOnDevice = ({ type }: MountEntry): boolean => DISK_TYPE.test(type);

/** Resolves to the path's share, if it has one. Errors: HungShare. */
export async function checkAnswers(path: string): Promise<MountEntry | undefined> {
  const share = await shareOf(path);
  if (share && !(await isAnswering(share, path))) throw new HungShare(share, path);
  return share;
}

/**
 * Asks the shares that are mounted below `directory`, those of `paths`, and those that hung before, such as the source
 * of a volume that could not be mounted. Resolves to the names of the hung ones.
 */
export async function findHungShares(directory: string, paths: readonly string[]): Promise<string[]> {
  const below = `${await realpath(directory)}/`;
  const asked = new Map<string, { share: MountEntry; path: string }>();
  for (const share of (await mountedShares()).values())
    if (share.point.startsWith(below) || suspects.has(share.device))
      asked.set(share.device, { share, path: share.point });
  for (const device of suspects) if (!asked.has(device)) suspects.delete(device);
  for (const path of new Set(paths)) {
    const share = await shareOf(path);
    if (share) asked.set(share.device, { share, path });
  }
  const hung: string[] = [];
  await inParallel([...asked.values()], CHECKS_IN_FLIGHT, async ({ share, path }) => {
    if (await isAnswering(share, path)) suspects.delete(share.device);
    else hung.push(`${share.source} (${share.type})`);
  });
  return hung.sort();
}

/** Runs long work on a path, and aborts its signal if the path's share hangs. Errors: HungShare. */
export async function whileAnswering<T>(path: string, work: (hung: AbortSignal) => Promise<T>): Promise<T> {
  const share = await checkAnswers(path);
  const hung = new AbortController();
  if (!share) return work(hung.signal);
  return new Promise((done, fail) => {
    const timer = setInterval(async () => {
      if (await isAnswering(share, path)) return;
      clearInterval(timer);
      fail(new HungShare(share, path));
      hung.abort();
    }, SHARE_LIMITS.recheckMs);
    work(hung.signal)
      .finally(() => clearInterval(timer))
      .then(done, fail);
  });
}

/** Runs a program that works on the path. Errors: HungShare. */
export function runOnPath(
  path: string,
  program: string,
  args: readonly string[],
  timeoutMs?: number,
): Promise<ProgramResult> {
  return whileAnswering(path, (hung) => runProgram(program, args, undefined, timeoutMs, hung));
}
