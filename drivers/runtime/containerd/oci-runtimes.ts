// Selects the OCI runtime of a private containerd. crun starts containers faster than runc, but before 1.14.3 it
// rejects the runtime-spec version that containerd 2.x writes, with "unknown version specified".

import type { ProgramResult } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';

const CRUN_FOR_CONTAINERD_2 = '1.14.3';

export interface Programs {
  /** The absolute path of a program; undefined if it is not installed. */
  program(name: string): Promise<string | undefined>;
  run(program: string, args: readonly string[]): Promise<ProgramResult>;
}

interface Installed {
  readonly name: string;
  readonly path: string;
  /** Undefined for a build that prints none; it is assumed to be recent. */
  readonly version: string | undefined;
}

export interface OciSelection {
  /** The default comes first. The other stays configured, since existing sandboxes may name it. */
  readonly ociRuntimes: readonly Installed[];
  /** For example `containerd 1.6.20 with crun 1.8.1`. */
  readonly summary: string;
}

/** Errors: `SETUP`, as "cause. Remedy", if no installed combination can start a container. */
export async function selectOciRuntimes(
  programs: Programs,
  preferred: 'crun' | 'runc' = 'crun',
): Promise<OciSelection> {
  const [containerd, crun, runc] = await Promise.all(
    ['containerd', 'crun', 'runc'].map((name) => installed(programs, name)),
  );
  if (!containerd) throw notFound('containerd', 'containerd');
  const isCrunTooOld = crun && isOlder(crun, CRUN_FOR_CONTAINERD_2) && !isOlder(containerd, '2');
  if (isCrunTooOld && !runc) {
    const remedy = `Install runc, or crun ${CRUN_FOR_CONTAINERD_2} or newer`;
    throw setupError(`${label(crun)} is too old for ${label(containerd)}`, remedy);
  }
  const ociRuntimes = (isCrunTooOld || preferred === 'runc' ? [runc, crun] : [crun, runc]).filter(
    (one) => one !== undefined,
  );
  if (!ociRuntimes[0]) throw notFound('crun or runc', 'runc');
  const skipped = isCrunTooOld ? ` (${label(crun)} is too old for it)` : '';
  return { ociRuntimes, summary: `${label(containerd)} with ${label(ociRuntimes[0])}${skipped}` };
}

async function installed(programs: Programs, name: string): Promise<Installed | undefined> {
  const path = await programs.program(name);
  if (path === undefined) return undefined;
  const { stdout } = await programs.run(path, ['--version']);
  return { name, path, version: /^.*? v?(\d+(?:\.\d+)+)/.exec(stdout)?.[1] };
}

/** Does without `localeCompare`, whose first call loads the collation tables. */
function isOlder({ version }: Installed, than: string): boolean {
  const padded = (text: string) => text.replace(/\d+/g, (number) => number.padStart(9, '0'));
  return version !== undefined && padded(version) < padded(than);
}

function label({ name, version }: Installed): string {
  return version === undefined ? name : `${name} ${version}`;
}

function notFound(what: string, debianPackage: string): TroupeError {
  return setupError(`${what}: not found on this machine`, `Install it: apt-get install ${debianPackage}`);
}

function setupError(found: string, remedy: string): TroupeError {
  return new TroupeError('SETUP', `${found}. ${remedy}`, { details: { found, remedy } });
}
