// What an agent keeps on disk of a pod it was told to run: one private file per pod, written before the order is
// acknowledged. Together with what the runtime remembers it is all that a restarted agent needs.
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import { sameJson } from '../../../../schemas/same-json.ts';
import type { Files } from '../../ports/machine.ts';
import type { Health, Observation } from '../container/run.ts';
import type { PodFailure } from './events.ts';

export interface KeptPod {
  readonly pod: Pod;
  /** The highest fence seen for this pod. */
  readonly fence: number;
  /** Set if its namespace had NetworkPolicies: the node needs their rules as of this revision or later. */
  readonly policyRevision?: number;
  /** Epoch milliseconds at which the node took the pod. */
  readonly startedAt: number;
  /** Set when the pod has been told to end. */
  readonly graceSeconds?: number;
  /** Epoch milliseconds at which that grace is over. */
  readonly stopBy?: number;
  /** What probes and hooks last made of each container, by name: after a crash nobody has to wait for new answers. */
  readonly health?: Readonly<Record<string, Health>>;
  /** Set when all its containers have ended for good. */
  readonly ended?: { readonly failure?: PodFailure };
  /** The last runs of each container, oldest first. Set when the containers are removed before the pod is deleted. */
  readonly removedRuns?: Readonly<Record<string, readonly Observation[]>>;
}

const FOLDER = 'pods';
/** Uids become names of files and control groups. */
const UID = /^[A-Za-z0-9][A-Za-z0-9-]{0,62}$/;

export function isUid(text: unknown): text is string {
  return typeof text === 'string' && UID.test(text);
}

const fileOf = (uid: string) => `${FOLDER}/${uid}.json`;

/** The file of one pod: what it holds, and how that changes, one change after another. */
export class KeptFile {
  private readonly files: Files;
  private writing: Promise<void> = Promise.resolve();
  private isRemoved = false;
  current: KeptPod;

  constructor(files: Files, first: KeptPod) {
    this.files = files;
    this.current = first;
  }

  /** What it holds changes when it is on disk. */
  change(changeOf: (now: KeptPod) => Partial<KeptPod> | undefined): Promise<void> {
    return this.inOrder(async () => {
      const change = changeOf(this.current);
      if (!change) return;
      const next = { ...this.current, ...change };
      if (!this.isRemoved) await writeKept(this.files, next);
      this.current = next;
    });
  }

  /** After what is being written; whatever changes later is not written any more, or the pod would come back. */
  remove(): Promise<void> {
    return this.inOrder(async () => {
      await this.files.remove(fileOf(this.current.pod.metadata.uid!));
      this.isRemoved = true;
    });
  }

  /** Writes a container's health down when it has turned. */
  takeHealth(name: string, health: Health): Promise<void> {
    return this.change(({ health: known, ended }) =>
      ended || sameJson(known?.[name], health) ? undefined : { health: { ...known, [name]: health } },
    );
  }

  private inOrder(work: () => Promise<void>): Promise<void> {
    const done = this.writing.then(work);
    this.writing = done.catch(() => {});
    return done;
  }
}

export function writeKept(files: Files, kept: KeptPod): Promise<void> {
  return files.write(fileOf(kept.pod.metadata.uid!), encode(kept));
}

/** Reads all files; one that cannot be understood is named in `broken` and explains nothing. */
export async function readAllKept(files: Files): Promise<{ kept: KeptPod[]; broken: string[] }> {
  const kept: KeptPod[] = [];
  const broken: string[] = [];
  for (const name of await files.list(FOLDER)) {
    if (!name.endsWith('.json')) continue;
    const content = await files.read(`${FOLDER}/${name}`);
    const read = content && parse(content);
    if (read && `${read.pod.metadata.uid}.json` === name) kept.push(read);
    else broken.push(name);
  }
  return { kept, broken };
}

function parse(content: Uint8Array): KeptPod | undefined {
  try {
    const value = decode(content) as KeptPod | undefined;
    const whole = isUid(value?.pod?.metadata?.uid) && Array.isArray(value?.pod?.spec?.containers);
    return whole && typeof value?.fence === 'number' ? value : undefined;
  } catch {
    return undefined;
  }
}
