// Reads a user's additions to the configuration of the private containerd, and refuses those that would break the node.
// Troupe merges them key by key, because containerd's own `imports` replaces the whole table of a plugin before 2.0.
import { TroupeError } from '../../../schemas/errors.ts';
import { CRI } from './containerd-config.ts';
import { readSettingsFile } from './registries-file.ts';
import { dottedKey, lineOfKey, type TomlEntry, tomlEntries } from './toml-keys.ts';

export interface ConfigAdditions {
  readonly file: string;
  readonly text: string;
  readonly entries: readonly TomlEntry[];
}

const OWN = 'is set by Troupe';
/** containerd 2 drops all runtimes of a version 2 file that also has a table of version 3. */
const OTHER_VERSION = `belongs to version 3 of the format: use version 2, in which the table is ${CRI}`;

/** The keys and tables that additions may not have, each with the reason. */
const REFUSED: readonly (readonly [key: string, reason: string])[] = [
  ['root', OWN],
  ['state', OWN],
  ['grpc.address', OWN],
  ['ttrpc.address', OWN],
  ['required_plugins', OWN],
  ['imports', "would replace Troupe's settings: put the additions in one file"],
  [`${CRI}.cni`, OWN],
  [`${CRI}.netns_mounts_under_state_dir`, OWN],
  [`${CRI}.sandbox_image`, `${OWN}: use --pause-image`],
  [`${CRI}.registry`, `${OWN}: use --private-registry`],
  ['plugins."io.containerd.cri.v1.runtime"', OTHER_VERSION],
  ['plugins."io.containerd.cri.v1.images"', OTHER_VERSION],
];

/** Errors: `SETUP`, `BAD_REQUEST`. */
export function readConfigAdditions(file: string): ConfigAdditions {
  const text = readSettingsFile(file);
  const entries = tomlEntries(text, file);
  for (const entry of entries) {
    const problem = problemOf(entry);
    if (problem) throw additionError({ file, text, entries }, entry, problem);
  }
  return { file, text, entries: entries.filter(({ path }) => dottedKey(path) !== 'version') };
}

function problemOf({ path, value }: TomlEntry): string | undefined {
  const key = dottedKey(path);
  if (key === 'version' && value !== 2n) return 'must be 2, which containerd 1.6 to 2.x read';
  if (/^systemd_?cgroup$/i.test(path.at(-1)!) && value === true)
    return 'must be false, because the private containerd uses the cgroupfs driver';
  return REFUSED.find(([refused]) => `${key}.`.startsWith(`${refused}.`))?.[1];
}

export function additionError(
  { file, text }: ConfigAdditions,
  { path }: TomlEntry,
  reason: string,
): TroupeError {
  const key = dottedKey(path);
  return new TroupeError('SETUP', `${file}:${lineOfKey(text, key)}: ${key} ${reason}`);
}
