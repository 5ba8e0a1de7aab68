// The agent's pod checkpoints: one private file per pod, written before the run request is acknowledged. A restarted
// agent needs only these files and the runtime's state.

import { decode, encode } from '../../../../messaging/envelope.ts';
import { serialQueue } from '../../../../messaging/serial-queue.ts';
import { sameJson } from '../../../../schemas/json.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { PodResources } from '../../../../schemas/pod/resize.ts';
import type { PodOrigin } from '../../../../schemas/protocols/kept-logs.ts';
import type { Files } from '../../ports/computer.ts';
import type { Observation, ProbeResults, StartedRun } from '../container/run.ts';
import type { PodFailure } from './events.ts';

/** How a container has ended. */
export interface Exit {
  /** Its last one or two runs, oldest first. */
  readonly runs: readonly Observation[];
  /** A stop of the node has terminated the last run. */
  readonly isInterrupted?: boolean;
}

export interface PodCheckpoint {
  /** The latest spec, with the resources that this node has allocated. */
  readonly pod: Pod;
  /** The resources in the latest spec, while they are not allocated. */
  readonly desired?: PodResources;
  /** The resources that the containers may still run with, until the allocated ones are applied. */
  readonly applied?: PodResources;
  /** The highest fence seen for this pod. */
  readonly fence: number;
  /** Set if its namespace had NetworkPolicies: the node needs their rules as of this revision or later. */
  readonly policyRevision?: number;
  /** Absent if only hosts of 0.11 have sent requests for the pod. Its logs are then not kept. */
  readonly origin?: PodOrigin;
  /** When the node accepted the pod, in epoch milliseconds. */
  readonly startedAt: number;
  /** Set once a stop is requested. */
  readonly graceSeconds?: number;
  /** No other pod could take its NATS requests when it was told to stop. */
  readonly isLastReplica?: boolean;
  /** The end of the grace period, in epoch milliseconds. */
  readonly stopBy?: number;
  /** The last probe and hook results by container name, so that a restarted agent need not wait for new ones. */
  readonly health?: Readonly<Record<string, ProbeResults>>;
  /** The IDs of the containers that were running when the pod subscribed in NATS, if it has that readiness gate. */
  readonly subscribedRuns?: string;
  /** The last run of each container that may have started. It is stored before the start. */
  readonly started?: Readonly<Record<string, StartedRun | undefined>>;
  /** By container name. They are stored when the pod ends, and before a stop of the node removes the containers. */
  readonly exits?: Readonly<Record<string, Exit>>;
  /** The IDs of the containers that a stop of the node has begun to terminate, in a pod with `OnFailure`. */
  readonly signalled?: readonly string[];
  /** Set when all containers have terminated permanently. */
  readonly ended?: { readonly failure?: PodFailure };
  /** The last runs of each container, oldest first. Set when the containers are removed before the pod is deleted. */
  readonly removedRuns?: Readonly<Record<string, readonly Observation[]>>;
}

const FOLDER = 'pods';
/** UIDs are used in the names of files and cgroups. */
const UID = /^[A-Za-z0-9][A-Za-z0-9-]{0,62}$/;

export function isUid(text: unknown): text is string {
  return typeof text === 'string' && UID.test(text);
}

const fileOf = (uid: string) => `${FOLDER}/${uid}.json`;

/** The checkpoint file of one pod. Updates are serialized. */
export class PodCheckpointFile {
  private readonly files: Files;
  private readonly serialize = serialQueue();
  private isRemoved = false;
  current: PodCheckpoint;

  constructor(files: Files, first: PodCheckpoint) {
    this.files = files;
    this.current = first;
  }

  /** Applies a change. `current` is updated after the file is written. */
  change(changeOf: (now: PodCheckpoint) => Partial<PodCheckpoint> | undefined): Promise<void> {
    return this.serialize(async () => {
      const change = changeOf(this.current);
      if (!change) return;
      const next = { ...this.current, ...change };
      if (!this.isRemoved) await writeCheckpoint(this.files, next);
      this.current = next;
    });
  }

  /** Removes the file after pending writes. Later changes are not written, because they would restore the pod. */
  remove(): Promise<void> {
    return this.serialize(async () => {
      await this.files.remove(fileOf(this.current.pod.metadata.uid!));
      this.isRemoved = true;
    });
  }

  /** Stores the run that a container is about to start, or with undefined that it has never run. */
  saveStart(name: string, run: StartedRun | undefined): Promise<void> {
    return this.change(({ started }) =>
      sameJson(started?.[name], run) ? undefined : { started: { ...started, [name]: run } },
    );
  }

  /** Stores a container's probe results if they have changed. */
  saveHealth(name: string, health: ProbeResults): Promise<void> {
    return this.change(({ health: known, ended }) =>
      ended || sameJson(known?.[name], health) ? undefined : { health: { ...known, [name]: health } },
    );
  }
}

export function writeCheckpoint(files: Files, checkpoint: PodCheckpoint): Promise<void> {
  return files.write(fileOf(checkpoint.pod.metadata.uid!), encode(checkpoint));
}

/** Reads all checkpoints. Files that cannot be parsed are listed in `unreadable` and otherwise ignored. */
export async function readCheckpoints(
  files: Files,
): Promise<{ checkpoints: PodCheckpoint[]; unreadable: string[] }> {
  const checkpoints: PodCheckpoint[] = [];
  const unreadable: string[] = [];
  for (const name of await files.list(FOLDER)) {
    if (!name.endsWith('.json')) continue;
    const content = await files.read(`${FOLDER}/${name}`);
    const read = content && parse(content);
    if (read && `${read.pod.metadata.uid}.json` === name) checkpoints.push(read);
    else unreadable.push(name);
  }
  return { checkpoints, unreadable };
}

function parse(content: Uint8Array): PodCheckpoint | undefined {
  try {
    const value = decode(content) as PodCheckpoint | undefined;
    const isValid = isUid(value?.pod?.metadata?.uid) && Array.isArray(value?.pod?.spec?.containers);
    return isValid && typeof value?.fence === 'number' ? value : undefined;
  } catch {
    return undefined;
  }
}
