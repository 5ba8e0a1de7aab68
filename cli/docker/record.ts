// The state directory of a cluster that runs in Docker. The cluster's own state is in a volume, so the directory has
// only this record of the container, and the administrator's credentials for the published ports.

import { existsSync, mkdirSync, readFileSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { readPlanToErase, statePaths } from '../../daemon/state/state-directory.ts';
import { refuseTakenNames, removeIfEmpty, stateFiles } from '../../daemon/state/state-files.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { isLocalStore } from '../../messaging/nats-server/local-directory.ts';
import { isClusterName } from '../../messaging/subjects.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { PROGRAMS, type Program } from './engine.ts';
import { RECORD_FILE } from './locations.ts';
import type { Mount } from './mounts.ts';

const FORMAT = 1;
export const CREDS_FILE = 'admin.creds';
const CREDENTIAL_FILES = ['context.json', 'kubeconfig', CREDS_FILE];

export interface DockerRecord {
  readonly cluster: string;
  readonly program: Program;
  /** The name of the container and of the volume. It ends at random, so no other directory has it. */
  readonly name: string;
  /** The image that last ran on the volume. */
  readonly image: string;
  /** The ports on 127.0.0.1, from the first successful start until `troupe down`. */
  readonly ports?: { readonly nats: number; readonly api: number };
  /** The values of `--publish`, as Docker takes them. */
  readonly publish?: readonly string[];
  /** The absolute paths of the files that each start copies into the container, by flag. */
  readonly files?: Readonly<Record<string, string>>;
  readonly mounts?: readonly Mount[];
  /** The node's paths of the remembered flags that need a mount, by flag. */
  readonly mountedPaths?: Readonly<Record<string, string>>;
  /** The values of `--docker-arg`. */
  readonly engineArguments?: readonly string[];
  /** The pool of load balancers while the user has none. A cluster that first started on 0.9 lacks it. */
  readonly defaultPool?: string;
}

/** What a start takes from the flags and the record, and then saves. */
export type StartSettings = Omit<DockerRecord, 'cluster' | 'program' | 'name' | 'ports'>;

/** Errors: `SETUP` if the file is damaged, or has a later format. */
export function readRecord(directory: string): DockerRecord | undefined {
  const path = join(directory, RECORD_FILE);
  if (!existsSync(path)) return undefined;
  const { format, ...record } = orElse({}, () => JSON.parse(readFileSync(path, 'utf8'))) ?? {};
  if (format > FORMAT) throw new TroupeError('SETUP', `${path} was written by a later version of Troupe`);
  const hasNames =
    isClusterName(record.cluster) && [record.name, record.image].every((one) => /^\w\S*$/.test(one ?? ''));
  if (format === FORMAT && hasNames && PROGRAMS.includes(record.program)) return record;
  throw new TroupeError('SETUP', `${path} cannot be read: it is damaged, or belongs to another user`);
}

export function writeRecord(directory: string, record: DockerRecord): void {
  mkdirSync(directory, { recursive: true, mode: 0o700 });
  const text = JSON.stringify({ format: FORMAT, ...record }, null, 2);
  writeDurablySync(join(directory, RECORD_FILE), `${text}\n`);
}

/** Errors: `SETUP` if the directory has another cluster, or a file that this one would replace. */
export function checkIsUnused(directory: string): void {
  const refusal = (text: string) => new TroupeError('SETUP', `${directory} ${text}`);
  if (!existsSync(directory)) return;
  const found = statSync(directory);
  if (!found.isDirectory() || found.uid !== process.getuid?.())
    throw refusal('is not a directory of this user: choose another --directory');
  if (isLocalStore(directory))
    throw refusal('holds the local store of a program: choose another --directory');
  if (readPlanToErase(statePaths(directory)))
    throw refusal(
      'belongs to a cluster that does not run in Docker: choose another --cluster or --directory, ' +
        `or erase it with "troupe down${directoryFlag(directory)}"`,
    );
  if (stateFiles(directory).managed.some((path) => /^(nats|node)\//.test(path)))
    throw refusal('has a store or volumes that a container cannot use: choose another --directory');
  refuseTakenNames(
    directory,
    [RECORD_FILE, ...CREDENTIAL_FILES].filter((name) => existsSync(join(directory, name))),
  );
}

export async function removeCredentials(directory: string): Promise<void> {
  for (const name of CREDENTIAL_FILES) await rm(join(directory, name), { force: true });
}

/** The record is removed last, so that this can be repeated. */
export async function removeRecord(directory: string): Promise<void> {
  await removeCredentials(directory);
  await rm(join(directory, RECORD_FILE), { force: true });
  await removeIfEmpty(directory);
}
