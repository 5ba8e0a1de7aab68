// Where a cluster in Docker keeps its files: in a state directory on this computer, and in a volume.
import { existsSync } from 'node:fs';
import type { Invocation } from '../shared-flags/uses.ts';

/** Marks the state directory of a cluster that runs in Docker. */
export const RECORD_FILE = 'troupe-docker.json';
export const VOLUME_PATH = '/var/lib/troupe';
/** Holds what the node has written outside its state directory. No cluster can have this name. */
export const NODE_ROOT = `${VOLUME_PATH}/@root`;

/** The remedy for what needs a second machine. */
export const SEVERAL_MACHINES =
  'other machines cannot reach its container, so use the Compose file for several';

export interface DockerInvocation extends Invocation {
  readonly command: string;
  /** The absolute state directory on this computer. */
  readonly directory: string;
}

export const isInVolume = (file: string): boolean => file.startsWith(`${VOLUME_PATH}/`) && !existsSync(file);
