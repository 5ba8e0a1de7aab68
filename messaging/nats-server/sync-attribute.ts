// Makes a nats-server 2.9 sync each write. It has no setting for that, but it writes a message to its file before it
// acknowledges it, and Linux syncs each write to a file with the attribute S. New files and folders inherit it.
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { realpathSync, statfsSync } from 'node:fs';
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { supports } from '../nats/features.ts';
import { retry } from '../retry.ts';
import { syncPath } from './durable-file.ts';
import { INSTALL_ADVICE } from './install-advice.ts';
import { toolPath } from './named-pipe.ts';

/** The types of tmpfs and ramfs, on which no version has a disk to sync to. */
const IN_MEMORY = [0x01021994, 0x858458f6];
/** A running server can remove a file that a program has just listed. */
const ATTEMPTS = 3;
const MAX_OUTPUT_BYTES = 2 ** 28;

/** Call before a server starts on `store`. Errors: `SETUP` if it cannot sync each write, but has to. */
export function prepareSync(store: string, version: string, syncAlways: boolean): Promise<void> {
  return syncAlways && !supports(version, 'syncAlways') ? setSyncAttribute(store) : clearSyncAttribute(store);
}

/** Also works while the server runs. Errors: `SETUP` if its writes would not be synced. */
export async function setSyncAttribute(store: string): Promise<void> {
  try {
    if (process.platform !== 'linux') throw new Error('that needs Linux');
    if (IN_MEMORY.includes(statfsSync(store).type >>> 0)) return;
    await retry({ maxAttempts: ATTEMPTS }, undefined, () => setOnTree(realpathSync(store)));
    await checkInheritance(store);
  } catch (cause) {
    throw new TroupeError(
      'SETUP',
      `nats-server 2.9 cannot sync each write to ${store}, so a power cut would lose acknowledged writes: ` +
        `it needs the file attribute S (${(cause as Error).message}). ` +
        `Use a directory on ext4 or XFS, or get a newer nats-server: ${INSTALL_ADVICE}`,
      { cause },
    );
  }
}

/** For a server that syncs by itself, or must not sync. The attribute would only slow it down. */
async function clearSyncAttribute(store: string): Promise<void> {
  if (process.platform !== 'linux') return;
  const real = realpathSync(store);
  if (await hasAttribute(real).catch(() => false)) await run('chattr', '-R', '-S', real).catch(() => {});
}

/** Setting the attribute costs a sync for each file, so a tree that has it is only read. */
async function setOnTree(store: string): Promise<void> {
  const earlier = await filesWithout(store);
  if ((await hasAttribute(store)) && earlier.length === 0) return;
  await run('chattr', '-R', '+S', store);
  // The attribute does not flush what was written before.
  for (const path of [...earlier, store]) await syncPath(path).catch(unlessRemoved);
}

function unlessRemoved(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ENOENT') throw error;
}

/** Btrfs accepts the attribute, but does not pass it on. */
async function checkInheritance(store: string): Promise<void> {
  const probe = join(store, `.sync-${randomUUID()}`);
  await writeFile(probe, '', { mode: 0o600 });
  const isInherited = await hasAttribute(probe).finally(() => rm(probe, { force: true }));
  if (!isInherited) throw new Error('new files do not inherit it');
}

async function hasAttribute(path: string): Promise<boolean> {
  return /^\S*S\S* /.test(await run('lsattr', '-d', path));
}

async function filesWithout(store: string): Promise<string[]> {
  const lines = (await run('lsattr', '-R', store)).matchAll(/^[-A-RT-Za-z]+ (\/.*)$/gm);
  return [...lines].map(([, path]) => path!);
}

function run(program: string, ...args: string[]): Promise<string> {
  const options = { env: { PATH: toolPath(), LC_ALL: 'C' }, maxBuffer: MAX_OUTPUT_BYTES };
  return new Promise((resolve, reject) => {
    execFile(program, args, options, (error, stdout, stderr) => {
      if (!error) return resolve(stdout);
      const isMissing = error.code === 'ENOENT';
      reject(new Error(isMissing ? `${program} of e2fsprogs is not installed` : stderr.split('\n')[0]));
    });
  });
}
