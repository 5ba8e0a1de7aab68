// Tries settings on the installed containerd before it starts. containerd ignores a key that it does not know, and
// looks for a runtime's programs only when a pod names it. `containerd config dump` shows what it has read.
import { access, constants, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import type { ProgramResult } from '../../../messaging/system/programs.ts';
import { labelErrors } from '../../../schemas/names.ts';
import { additionError, type ConfigAdditions } from './config-additions.ts';
import { CRI } from './containerd-config.ts';
import type { Programs } from './oci-runtimes.ts';
import { dottedKey, stringOf, type TomlEntry, tomlEntries, tomlText } from './toml-keys.ts';

const RUNTIMES = `${CRI}.containerd.runtimes`;
const RUNC_SHIM = 'io.containerd.runc.v2';
/** The dump repeats any option of a runtime. With a mistyped `BinaryName`, pods would run under runc. */
const RUNC_OPTIONS =
  /^(BinaryName|Criu(Image|Work)?Path|Io[GU]id|NoNewKeyring|NoPivotRoot|Root|ShimCgroup|SystemdCgroup|TaskApi\w+)$/i;

/** Errors: `SETUP`, which names the line. */
export async function tryConfigAdditions(additions: ConfigAdditions, programs: Programs): Promise<void> {
  const { entries } = additions;
  const result = await dump(entries, programs);
  if (result.exitCode !== 0) {
    const reason = result.stderr.trim().split('\n').at(-1);
    const refused = await firstRefused(entries, programs);
    if (refused) throw additionError(additions, refused, `is refused by ${reason}`);
    return;
  }
  const known = keysOf(result);
  // containerd 2 repeats the table of an unknown plugin.
  const defaults = tomlEntries((await dump([], programs)).stdout, 'containerd');
  const plugins = new Set(defaults.map(({ path }) => path[1]));
  for (const entry of entries) {
    const { path, value } = entry;
    // Generated files have empty values for keys that later versions have dropped.
    const isKnown = known.has(comparable(entry)) || value === '';
    const problem =
      isKnown && (path[0] !== 'plugins' || plugins.has(path[1]))
        ? await runtimeProblem(entry, entries, programs)
        : 'is not a setting of the installed containerd';
    if (problem) throw additionError(additions, entry, problem);
  }
}

/** containerd has deprecated the credentials in its configuration. A trial that cannot run rules out nothing. */
export async function readsRegistryCredentials(programs: Programs): Promise<boolean> {
  const entries = tomlEntries(`${CRI}.registry.configs.example.auth.username = "trial"`, 'trial');
  const result = await dump(entries, programs);
  return result.exitCode !== 0 || keysOf(result).has(comparable(entries[0]!));
}

async function dump(entries: readonly TomlEntry[], programs: Programs): Promise<ProgramResult> {
  let folder: string | undefined;
  try {
    folder = await mkdtemp(join(tmpdir(), 'troupe-containerd-'));
    const file = join(folder, 'trial.toml');
    await writeFile(file, `version = 2\n${tomlText(entries)}`);
    return await programs.run('containerd', ['-c', file, 'config', 'dump']);
  } catch (error) {
    // A node must start on a full disk, to reclaim space.
    return { exitCode: 1, stdout: '', stderr: (error as Error).message };
  } finally {
    if (folder) await rm(folder, { recursive: true, force: true });
  }
}

/** Bisects, since containerd's error names no key. Resolves to undefined if it fails without any entry too. */
async function firstRefused(
  entries: readonly TomlEntry[],
  programs: Programs,
): Promise<TomlEntry | undefined> {
  let accepted = -1;
  let refused = entries.length;
  while (refused - accepted > 1) {
    const count = Math.floor((accepted + refused) / 2);
    if ((await dump(entries.slice(0, count), programs)).exitCode === 0) accepted = count;
    else refused = count;
  }
  return entries[refused - 1];
}

function keysOf({ stdout }: ProgramResult): Set<string> {
  return new Set(tomlEntries(stdout, 'containerd').map(comparable));
}

/** containerd 2 divides the table of CRI among three plugins, and renames one key. */
function comparable({ path }: TomlEntry): string {
  return dottedKey(path)
    .replace(/^plugins\."io\.containerd\.cri\.v1\.(runtime|images)"/, CRI)
    .replace(/"\.containerd\.(snapshotter|disable_snapshot_annotations|discard_unpacked_layers)$/, '".$1')
    .replace(/\.sandbox_mode$/, '.sandboxer');
}

async function runtimeProblem(
  { path, value }: TomlEntry,
  entries: readonly TomlEntry[],
  programs: Programs,
): Promise<string | undefined> {
  const text = stringOf(value) ?? '';
  const settingOf = (name: string, key: string) =>
    stringOf(entries.find((one) => dottedKey(one.path) === `${RUNTIMES}.${name}.${key}`)?.value);
  const typeOf = async (name: string) =>
    settingOf(name, 'runtime_type') ??
    (/^(crun|runc)$/.test(name) && (await programs.program(name)) && RUNC_SHIM);
  if (dottedKey(path) === `${CRI}.containerd.default_runtime_name`)
    return (await typeOf(text)) ? undefined : 'names a runtime that is not configured';
  if (dottedKey(path.slice(0, 4)) !== RUNTIMES) return undefined;
  const [name = '', key, option = ''] = path.slice(4);
  if (labelErrors(name).length > 0)
    return 'belongs to a runtime whose name is not a DNS label, as a handler must be';
  const type = await typeOf(name);
  if (!type) return `belongs to a runtime without a runtime_type, such as "${RUNC_SHIM}"`;
  if (key === 'runtime_type')
    return missingProgram(settingOf(name, 'runtime_path') || shimOf(type), programs);
  if (key !== 'options' || type !== RUNC_SHIM) return undefined;
  if (!RUNC_OPTIONS.test(option)) return `is not an option of ${RUNC_SHIM}`;
  return /^BinaryName$/i.test(option) && text ? missingProgram(text, programs) : undefined;
}

/** The shim of `io.containerd.runsc.v1` is `containerd-shim-runsc-v1`. */
function shimOf(type: string): string {
  return isAbsolute(type) ? type : ['containerd-shim', ...type.split('.').slice(-2)].join('-');
}

async function missingProgram(name: string, programs: Programs): Promise<string | undefined> {
  const needs = `needs the program ${JSON.stringify(name)}`;
  if (!isAbsolute(name)) return (await programs.program(name)) ? undefined : `${needs}, which is not on PATH`;
  return access(name, constants.X_OK).then(
    () => undefined,
    () => `${needs}, which is missing or not executable`,
  );
}
