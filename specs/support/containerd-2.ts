// Runs a node on containerd 2. A node takes the first containerd on PATH.
import { symlink } from 'node:fs/promises';
import { join, resolve } from 'node:path';

const CONTAINERD_2 = resolve(process.env.CONTAINERD_2 || 'node_modules/.cache/containerd');

/** containerd 2, and the shim and the ctr beside it. */
const CONTAINERD_2_PROGRAMS = {
  containerd: CONTAINERD_2,
  'containerd-shim-runc-v2': join(CONTAINERD_2, '../containerd-shim-runc-v2'),
  ctr: join(CONTAINERD_2, '../ctr'),
};

/** Links those programs into `folder`, and resolves to a PATH that starts with that folder. */
export async function linkContainerd2(folder: string): Promise<string> {
  for (const [name, program] of Object.entries(CONTAINERD_2_PROGRAMS))
    await symlink(program, join(folder, name));
  return `${folder}:${process.env.PATH}`;
}

/** True in the suites, except for the files that setup/queue/jobs.mjs gives Debian 12's containerd. */
const IS_DEFAULT = process.env.TROUPE_SPEC_CONTAINERD === '2';

/** The major versions of containerd that a spec can choose from. */
export const CONTAINERD_VERSIONS = IS_DEFAULT ? [2] : [1, 2];

/** The crun of Debian 12 is too old for containerd 2. */
export const OCI_RUNTIMES = IS_DEFAULT ? ['runc'] : ['crun', 'runc'];
