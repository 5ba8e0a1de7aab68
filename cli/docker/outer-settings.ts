// The flags of `troupe up` that this computer remembers. `troupe up` in the container remembers the others.
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { hashOf } from '../../messaging/identity.ts';
import { UsageError } from '../errors.ts';
import { flagName } from '../up/remembered-flags.ts';
import { parseEngineArguments, shownEngineArgument } from './engine-arguments.ts';
import { checkIsReadable } from './files.ts';
import { CONTAINER_FLAGS, COPIED_FLAGS, checkFlags, mountedPaths, parsePublish } from './flags.ts';
import type { DockerInvocation } from './locations.ts';
import { checkFolderExists, type Mount, mountAt, parseMounts } from './mounts.ts';
import { type DockerRecord, readRecord, type StartSettings } from './record.ts';

type Options = DockerInvocation['options'];
type Paths = Readonly<Record<string, string>>;
type Values = readonly (string | Mount)[];

const FIELDS = { publish: 'publish', mount: 'mounts', dockerArg: 'engineArguments' } as const;

interface OuterSettings extends Required<Omit<StartSettings, 'image' | 'defaultPool'>> {
  /** The parsed flags, with the node's paths. */
  readonly flags: Options;
  /** The remembered flags that were not given again. */
  readonly inherited: readonly string[];
  /** The values of repeatable flags that new ones replace. They have no secret. */
  readonly dropped: readonly string[];
}

const isKept = ({ forget }: Options, flag: string) => !(forget as string[] | undefined)?.includes(flag);
const forgetAdvice = (flag: string) => `. Restore it, or pass --forget ${flagName(flag).slice(2)}`;

/** Errors: a UsageError. */
export function outerSettings({ directory, options }: DockerInvocation): OuterSettings {
  const record = readRecord(directory);
  const valuesOf = <T>(flag: string, parse: (texts: string[]) => T[], saved: readonly T[] = []) => {
    if (options[flag] !== undefined) return parse(options[flag] as string[]);
    return isKept(options, flag) ? saved : [];
  };
  const mounts = valuesOf('mount', parseMounts, record?.mounts);
  checkFlags('up', options, mounts);
  for (const mount of mounts) checkFolderExists(mount, options.mount ? '' : forgetAdvice('mount'));
  const given = { ...mountedPaths('up', options, mounts), ...uncopiedFiles(options, mounts) };
  const settings = {
    publish: valuesOf('publish', (texts) => [...new Set(texts.map(parsePublish))], record?.publish),
    engineArguments: valuesOf('dockerArg', parseEngineArguments, record?.engineArguments),
    mounts,
    files: copiedFiles(options, given, record?.files),
    mountedPaths: rememberedPaths(options, mounts, given, record?.mountedPaths),
  };
  const used = [
    ...Object.keys({ ...settings.files, ...settings.mountedPaths }),
    ...CONTAINER_FLAGS.filter((flag) => settings[FIELDS[flag]].length > 0),
  ];
  const inherited = used.filter((flag) => !(flag in options)).map(flagName);
  const dropped = CONTAINER_FLAGS.filter((flag) => isKept(options, flag)).flatMap((flag) =>
    droppedValues(flag, record?.[FIELDS[flag]], settings[FIELDS[flag]]),
  );
  return { ...settings, flags: { ...options, ...given }, inherited, dropped };
}

function droppedValues(flag: string, before: Values = [], now: Values = []): string[] {
  const textOf = (value: Values[number]) =>
    typeof value === 'string' ? value : `${value.local}:${value.path}${value.isReadOnly ? ':ro' : ''}`;
  return before
    .map(textOf)
    .filter((text) => !now.map(textOf).includes(text))
    .map((text) => `${flagName(flag)}=${flag === 'dockerArg' ? shownEngineArgument(text) : text}`);
}

/** The files that only the node has, below a mount. */
function uncopiedFiles(options: Options, mounts: readonly Mount[]): Paths {
  const files = COPIED_FLAGS.up!.flatMap((flag) =>
    options[flag] ? [[flag, resolve(options[flag] as string)]] : [],
  );
  return Object.fromEntries(files.filter(([, file]) => !existsSync(file!) && mountAt(file!, 'path', mounts)));
}

function copiedFiles(options: Options, mounted: Paths, saved: Paths = {}): Paths {
  const files: Record<string, string> = {};
  for (const flag of COPIED_FLAGS.up!) {
    const given = options[flag] as string | undefined;
    const file = given ?? (isKept(options, flag) ? saved[flag] : undefined);
    if (file === undefined || flag in mounted) continue;
    checkIsReadable(file, given === undefined ? forgetAdvice(flag) : '');
    files[flag] = resolve(file);
  }
  return files;
}

/** Without its mount, a remembered path would silently name a folder in the volume. */
function rememberedPaths(options: Options, mounts: readonly Mount[], given: Paths, saved: Paths = {}): Paths {
  const kept = Object.entries(saved).filter(([flag]) => !(flag in options) && isKept(options, flag));
  for (const [flag, path] of kept)
    if (!mountAt(path, 'path', mounts))
      throw new UsageError(
        `the remembered ${flagName(flag)} ${path} is below no --mount: ` +
          `repeat that mount, or pass --forget ${flagName(flag).slice(2)}`,
      );
  // The store records its own key, and says so if that is missing.
  const { encryptionKeyFile: _key, ...paths } = { ...Object.fromEntries(kept), ...given };
  checkFlags('up', paths, mounts);
  return paths;
}

/** The names of the changed flags that only a new container can have. */
export function flagsForNewContainer(record: DockerRecord, settings: StartSettings): string[] {
  return [
    ...CONTAINER_FLAGS.filter(
      (flag) => !isDeepStrictEqual(record[FIELDS[flag]] ?? [], settings[FIELDS[flag]]),
    ),
    ...COPIED_FLAGS.up!.filter((flag) => record.files?.[flag] !== settings.files?.[flag]),
  ].map(flagName);
}

/**
 * A cluster that has run keeps its pool, or its lack of one. The addresses are those for benchmarks (RFC 2544), and
 * depend on the name, because clusters on one network would answer ARP for each other's.
 */
export function defaultPoolOf({ name, ports, defaultPool }: DockerRecord): string | undefined {
  const network = `198.19.${hashOf(name) % 128}`;
  return ports ? defaultPool : `${network}.1-${network}.254`;
}
