// The files that Troupe creates in a state directory. Only these are ever removed, and a cluster is not created
// where one of the names is taken. A fixed list, unlike a manifest, also covers directories of earlier releases.

import { existsSync, lstatSync, readdirSync, statSync } from 'node:fs';
import { rm, rmdir } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { removeLocalTree } from '../../drivers/files/real-remove-tree.ts';
import { isLocalStore } from '../../messaging/nats-server/local-directory.ts';
import { isLockFile, LOCK_FILE } from '../../messaging/nats-server/pipe-lock.ts';
import { UNUSED_FILES } from '../../migrations/state-directory/unused-files.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { directoryFlag } from '../printed-command.ts';
import { ID_FILE } from './directory-id.ts';

/** The part of a plan that decides which files a computer has. */
export interface ComputerMembership {
  readonly joined?: { readonly role: 'host' | 'node' };
}

/** Matches the space-separated names (`*` is a wildcard) and the temporary files of their atomic writes. */
export function fileNames(...lists: readonly string[]): RegExp {
  const names = lists.join(' ').replaceAll('.', '\\.').replaceAll('*', '[^/]+').replaceAll(' ', '|');
  return new RegExp(`^(${names})((\\.\\d+)?\\.new)?$`);
}

const inside = (folder: string, names: string): string => names.replace(/\S+/g, `${folder}/$&`);
const processFiles = (name: string): string => `${name}.log ${name}.log.1 .${name}.*.alive`;

/** Users may have files in these too, so they are removed entry by entry. Parents come first. */
const SHARED_FOLDERS = ['nats', 'node', 'node/agent'];
const USER_PROFILES = 'node/agent/seccomp';
const VOLUMES = 'node/persistent';
const PLAN = 'up.json';
/** The name of the plan while `troupe down` erases the directory. */
export const ERASING_PLAN = 'up.json.erasing';
/** A power cut during the first start can leave it without a plan. */
const PLAN_DRAFT = /^up\.json\.\d+\.new$/;
/** Exists while `troupe restore` creates the store. */
export const FIRST_RESTORE = 'nats/first-restore';
/** The policy that a member or host got when it joined. */
export const AUDIT_POLICY = 'nats/audit-policy.json';
/** The flags that a foreground host got when it joined. */
export const INHERITED_FLAGS = 'inherited-flags.json';
/** The folder in which a restore saves the store that it replaces. */
export const REPLACED_STORES = 'replaced-stores';
/** The folder of the backups that the user has not scheduled. Unlike those in `backups`, they go with the store. */
export const DEFAULT_BACKUPS = 'default-backups';
/** Has the pid of the supervisor that takes them. */
export const DEFAULT_BACKUPS_PID = 'default-backups.pid';

const SUPERVISOR = fileNames(
  PLAN,
  ERASING_PLAN,
  'up.json.previous up.sock up.sock.* context.json last-upload.json',
  UNUSED_FILES,
  processFiles('up'),
);
const HOST = fileNames(
  'host-context.json host.sock host.sock.* kubeconfig api.port api.key uploads.json',
  processFiles('host'),
);
const NODE = fileNames('node-context.json', processFiles('node'));
const AGENT = fileNames('node.ready', inside('node', 'agent/* containerd cni volumes defaults.json'));
const STORAGE = fileNames(VOLUMES, 'node/plugins_registry');
const UNPLANNED = fileNames(REPLACED_STORES, ID_FILE);
const DEMO = fileNames('mirrors.json registry-*', processFiles('demo'));
const STORE = fileNames(
  FIRST_RESTORE,
  AUDIT_POLICY,
  DEFAULT_BACKUPS,
  DEFAULT_BACKUPS_PID,
  inside('nats', `nats-server.conf nats-server.pid nats-server.log.* ${processFiles('nats-server')}`),
  inside('nats', 'access.json trust.json issued.json accounts ca.crt ca.key server.crt server.key'),
  inside('nats', 'members.json promotion.json route.key request.json previous discarded'),
  inside('nats', 'replica-checkpoint.json raft-groups.json damage.json damage-accepted check-*'),
  inside('nats', 'admin.creds system.creds host-*.creds node-*.creds'),
  inside('nats', 'jetstream checkpoint.json checked encryption.json pending.backup unreadable-*'),
);
const credentialFiles = (role: string): RegExp =>
  fileNames(
    `context.json ${role}.creds ${role}.nk ${role}-token.creds`,
    role === 'host' ? `system.creds ${INHERITED_FLAGS}` : 'connection.json node-ca.crt',
  );

function plannedFiles({ joined }: ComputerMembership): RegExp[] {
  const byRole = { host: [HOST, STORE], node: [NODE, AGENT, STORAGE] };
  if (joined) return [SUPERVISOR, credentialFiles(joined.role), ...byRole[joined.role]];
  return [SUPERVISOR, ...byRole.host, ...byRole.node];
}

/** The files that can exist without a plan: kept volumes, a restored store, and those of a foreground host or node. */
function recognizedFiles(directory: string): RegExp[] {
  const has = (...names: string[]) => names.some((name) => existsSync(join(directory, name)));
  const found = [STORAGE, UNPLANNED, PLAN_DRAFT];
  if (has('nats/trust.json', 'nats/access.json', 'nats/pending.backup', FIRST_RESTORE)) found.push(STORE);
  if (has('node.ready')) found.push(AGENT);
  if (has('api.port', FIRST_RESTORE)) found.push(fileNames('kubeconfig api.port api.key'));
  if (basename(directory).startsWith('troupe-demo-')) found.push(DEMO);
  for (const role of ['host', 'node']) {
    if (has(`${role}.nk`)) found.push(fileNames(`${role}.nk ${role}-token.creds`));
    if (has(`${role}.creds`) && has(role === 'node' ? 'node.ready' : 'nats/trust.json'))
      found.push(credentialFiles(role));
  }
  return found;
}

/** Omits locks, which belong to processes and not to the cluster's data. */
export function namesIn(directory: string): string[] {
  return isFolder(directory)
    ? readdirSync(directory)
        .filter((name) => !isLockFile(directory, name))
        .sort()
    : [];
}

function isFolder(path: string): boolean {
  return existsSync(path) && statSync(path).isDirectory();
}

/** Relative paths, with the shared folders expanded. */
function entriesOf(directory: string, folder = ''): string[] {
  return namesIn(join(directory, folder)).flatMap((name) => {
    const path = join(folder, name);
    return SHARED_FOLDERS.includes(path) && isFolder(join(directory, path))
      ? entriesOf(directory, path)
      : path;
  });
}

function matches(path: string, patterns: readonly RegExp[]): boolean {
  return path !== USER_PROFILES && patterns.some((pattern) => pattern.test(path));
}

/** Relative paths of the files that Troupe created, and of all others. */
export function stateFiles(
  directory: string,
  plan?: ComputerMembership,
): { managed: string[]; unmanaged: string[] } {
  const patterns = [...recognizedFiles(directory), ...(plan ? plannedFiles(plan) : [])];
  const entries = entriesOf(directory);
  return {
    managed: entries.filter((path) => matches(path, patterns)),
    unmanaged: entries.filter((path) => !matches(path, patterns)),
  };
}

/** True if the directory has a store, as after a restore, or those that restores have replaced. It needs no plan. */
export function hasStoreFiles(directory: string): boolean {
  const { managed } = stateFiles(directory);
  return (
    managed.includes('nats/jetstream') || (managed.includes(REPLACED_STORES) && !hasOwnServer(directory))
  );
}

/** A simulated embedded cluster keeps its store in the directory itself, where `troupe down` leaves it. */
const hasOwnServer = (directory: string): boolean => existsSync(join(directory, 'access.json'));

/** For a cluster whose directory cannot be listed: true if `troupe down --volumes` erases this relative path. */
export function isClusterFile(path: string): boolean {
  const names = path.split('/');
  const depth = names.findIndex((_, index) => !SHARED_FOLDERS.includes(join(...names.slice(0, index + 1))));
  const entry = join(...names.slice(0, depth + 1));
  return matches(entry, [...plannedFiles({}), UNPLANNED]) || LOCK_FILE.test(basename(entry));
}

/** Errors: `SETUP` if `troupe down` has begun to erase the directory. */
export function checkIsNotErasing(directory: string): void {
  if (!existsSync(join(directory, ERASING_PLAN))) return;
  const fix = `run "troupe down${directoryFlag(directory)}" to finish`;
  throw new TroupeError('SETUP', `${directory} is partly erased: ${fix}`);
}

/** Call before the first plan is written. Errors: `SETUP` if a user's file has a name that the plan needs. */
export function checkNamesAreFree(directory: string, plan: ComputerMembership): void {
  checkIsNotErasing(directory);
  if (isLocalStore(directory))
    throw new TroupeError(
      'SETUP',
      `${directory} holds the local store of a program. ` +
        'Choose another --directory, and move the actors with a backup.',
    );
  const needed = plannedFiles(plan);
  const taken = stateFiles(directory)
    .unmanaged.filter((path) => SHARED_FOLDERS.includes(path) || matches(path, needed))
    .filter((path) => dirname(path) === '.' || !isEmptyTree(join(directory, path)));
  refuseTakenNames(directory, taken);
}

/** Returns true for a tree without files, such as a new disk mounted for the store or the images. */
function isEmptyTree(path: string): boolean {
  return (
    lstatSync(path).isDirectory() &&
    namesIn(path).every((name) => name === 'lost+found' || isEmptyTree(join(path, name)))
  );
}

export function refuseTakenNames(directory: string, taken: readonly string[]): void {
  if (taken.length === 0) return;
  throw new TroupeError(
    'SETUP',
    `${directory} has files that Troupe would overwrite: ${taken.join(', ')}. ` +
      'Move them, or choose another --directory.',
  );
}

/** Removes Troupe's files except `kept`, then empty folders. The plan is removed last, so that this can be retried. */
export async function removeStateFiles(
  directory: string,
  plan: ComputerMembership | undefined,
  kept: readonly string[],
): Promise<void> {
  const paths = stateFiles(directory, plan).managed.filter((path) => !kept.includes(path));
  const isPlan = (path: string) => path === PLAN || path === ERASING_PLAN;
  paths.sort((left, right) => Number(isPlan(left)) - Number(isPlan(right)));
  for (const path of paths) {
    // Pods write to the node's folders, so these can be huge.
    if (path.startsWith('node/')) await removeLocalTree(join(directory, path));
    else await rm(join(directory, path), { recursive: true, force: true });
  }
  for (const folder of [...SHARED_FOLDERS.toReversed(), '']) await removeIfEmpty(join(directory, folder));
}

async function removeWithLocks(directory: string): Promise<void> {
  const names = readdirSync(directory);
  if (!names.every((name) => isLockFile(directory, name))) return;
  for (const name of names) await rm(join(directory, name), { force: true });
  await rmdir(directory);
}

/** Removes a directory that has at most locks. Skips mount points, symlinks and one whose parent is not writable. */
export async function removeIfEmpty(directory: string): Promise<void> {
  if (!isFolder(directory) || lstatSync(directory).isSymbolicLink()) return;
  await removeWithLocks(directory).catch((error: NodeJS.ErrnoException) => {
    if (!['ENOTEMPTY', 'EBUSY', 'ENOENT', 'EACCES', 'EPERM'].includes(error.code ?? '')) throw error;
  });
}
