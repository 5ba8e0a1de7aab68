// What the real and the simulated snapshots of local-path volumes share: the Secret's keys, tags and answers. Pure.
import type { SnapshotAnswer, TakeSnapshot } from '../../../schemas/protocols/snapshot.ts';
import { backendOf, claimTag, formatHandle, noSnapshotMessage } from '../../../schemas/volume/restic.ts';
import type { PausePods } from './storage.ts';
import { VolumeProblem } from './volumes.ts';

/** The keys of the Secret that restic gets as files. It gets the others as environment variables. */
export const SECRET_FILES = ['ssh-privatekey', 'known_hosts', 'ca.crt'];

const REQUIRED_KEYS = {
  directory: ['RESTIC_PASSWORD'],
  sftp: ['RESTIC_PASSWORD', 'ssh-privatekey', 'known_hosts'],
  // Without these, restic would use the credentials of the computer, and ask a metadata service for them.
  s3: ['RESTIC_PASSWORD', 'AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'],
};
/** Other variables of restic can run a command as root. */
const KNOWN_KEYS = [...REQUIRED_KEYS.s3, 'AWS_SESSION_TOKEN', 'AWS_DEFAULT_REGION', ...SECRET_FILES];
const PAUSED = 'paused-ms=';

export interface StoredSnapshot {
  readonly id: string;
  /** Epoch milliseconds. */
  readonly takenAt: number;
  readonly tags: readonly string[];
}

/** Errors: VolumeProblem, which names only keys. */
export function checkRepositorySecret(repository: string, secrets: TakeSnapshot['secrets'] = {}): void {
  const problem = (text: string) => new VolumeProblem(`the repository's Secret ${text}`);
  const missing = REQUIRED_KEYS[backendOf(repository).type].filter((key) => !secrets[key]?.trim());
  if (missing.length > 0) throw problem(`lacks ${missing.join(' and ')}`);
  for (const [key, value] of Object.entries(secrets)) {
    if (!KNOWN_KEYS.includes(key)) throw problem(`has the unknown key ${key}: use ${KNOWN_KEYS.join(', ')}`);
    if (/[\0\uFFFD]/.test(value)) throw problem(`must have text in ${key}`);
  }
}

/** The tag by which a repeated request finds its snapshot. */
export const nameTag = (name: string): string => `name=${name}`;

export function tagsOf({ name, claim }: TakeSnapshot, pausedMs: number): string[] {
  const ofClaim = claim ? [`claim=${claim.namespace}/${claim.name}`, claimTag(claim.uid)] : [];
  return [nameTag(name), ...ofClaim, `${PAUSED}${pausedMs}`];
}

export function answerFor(repository: string, { id, takenAt, tags }: StoredSnapshot): SnapshotAnswer {
  const pausedMs = Number(tags.find((tag) => tag.startsWith(PAUSED))?.slice(PAUSED.length));
  const handle = formatHandle(repository, id);
  return { done: true, handle, isReady: true, takenAt, ...(Number.isFinite(pausedMs) && { pausedMs }) };
}

export function missingSnapshot(repository: string, selector: string): VolumeProblem {
  return new VolumeProblem(noSnapshotMessage(repository, selector));
}

/** For a volume that no pod writes to. */
export const pauseNothing: PausePods = async (_maxMs, work) => {
  await work(new AbortController().signal);
  return 0;
};
