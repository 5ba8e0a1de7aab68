// `troupe up` and the join commands save their flags in the cluster plan, as typed, and use them as defaults at the
// next start. Every declared flag is remembered unless it is in `ONE_SHOT`. A remembered flag must have no commander
// default.
import { type Command, Option } from 'commander';
import type { ClusterPlan } from '../../daemon/state/state-directory.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';

export type SavedFlags = NonNullable<ClusterPlan['flags']>;

export interface ForgetFlags {
  readonly forget?: readonly string[];
}

const ONE_SHOT: ReadonlySet<string> = new Set([
  ...['acceptDataLoss', 'detach', 'directory', 'drain', 'forget', 'join', 'supervise', 'wait', 'yes'],
  // Secrets stay out of the plan.
  ...['token', 'tokenFile'],
  // Their effect is stored elsewhere.
  ...['docker', 'encryptionKeyFile', 'name', 'natsKeys', 'systemd'],
]);

/** They can be on by default, so `--no-NAME` is remembered too. */
const SAVED_IF_FALSE: ReadonlySet<string> = new Set(['disableForwardChain', 'syncAlways']);

/**
 * Call after all other flags are declared. Adds `--forget`, and `--no-NAME` for each remembered boolean. `globals`
 * names the global options that the command remembers by itself.
 */
export function declareSavedFlags(on: Command, globals: readonly string[] = []): Command {
  const saved = on.options.filter((option) => !ONE_SHOT.has(option.attributeName()));
  for (const option of saved) {
    const negation = `--no-${option.name()}`;
    if (option.isBoolean() && !saved.some(({ long }) => long === negation))
      on.option(negation, `turn off a remembered ${option.long}`);
  }
  const collect = (text: string, before: string[] | undefined) => {
    const name = text.replace(/^--/, '');
    if (globals.includes(name)) return collectRepeated(name, before);
    const option = saved.find((one) => [one.name(), one.isBoolean() && `no-${one.name()}`].includes(name));
    if (!option) throw new UsageError(`invalid --forget "${text}": not a remembered flag`, on.name());
    return collectRepeated(option.attributeName(), before);
  };
  const description = 'reset a remembered flag to its default; may be repeated';
  return on.addOption(new Option('--forget <flag>', description).argParser(collect));
}

export interface MergedFlags<Flags> {
  /** The remembered flags, overridden by those on the command line. */
  readonly flags: Flags;
  /** The flags to store in the new plan. */
  readonly saved: SavedFlags;
  /** Names of the remembered flags that were not given again, such as `--sync-always`. */
  readonly inherited: readonly string[];
  /** Names of the flags whose value differs from the previous plan's. */
  readonly changed: readonly string[];
  /** The values of repeatable flags that new ones replace, as in `--tls-san=a`. They have no secret. */
  readonly dropped: readonly string[];
}

export function mergeFlags<Flags extends ForgetFlags>(
  given: Flags,
  previous?: ClusterPlan,
): MergedFlags<Flags> {
  const before = previous?.flags ?? {};
  const kept = Object.entries(before).filter(([name]) => !(name in given || given.forget?.includes(name)));
  const flags = { ...Object.fromEntries(kept), ...given };
  const saved = Object.fromEntries(
    Object.entries<unknown>(flags).filter(
      ([name, value]) => !ONE_SHOT.has(name) && (value !== false || SAVED_IF_FALSE.has(name)),
    ),
  ) as SavedFlags;
  // These can be on without their flags.
  const inEffect: SavedFlags = {
    ...before,
    ...(saved.syncAlways === true && before.syncAlways === undefined && { syncAlways: true }),
    ...('backupStreams' in given && previous?.backups?.streams && { backupStreams: true }),
  };
  const changed = Object.keys({ ...inEffect, ...saved }).filter(
    (name) => JSON.stringify(inEffect[name]) !== JSON.stringify(saved[name]),
  );
  const spelled = (name: string) => flagName(saved[name] === false ? `no-${name}` : name);
  const dropped = changed
    .filter((name) => !given.forget?.includes(name))
    .flatMap((name) => droppedValues(name, before[name], saved[name]));
  const inherited = kept.map(([name]) => spelled(name));
  return { flags, saved, inherited, changed: changed.map(spelled), dropped };
}

/** The flags that apply to one start. */
export function oneShotFlags<Flags extends object>(given: Flags): Partial<Flags> {
  const isKept = (name: string) => ONE_SHOT.has(name) && name !== 'forget';
  return Object.fromEntries(Object.entries(given).filter(([name]) => isKept(name))) as Partial<Flags>;
}

function droppedValues(name: string, before: unknown, now: unknown): string[] {
  if (!Array.isArray(before) || !Array.isArray(now)) return [];
  const isMirror = name === 'registryMirror';
  // A value of the other flags can be a list with commas.
  const itemsOf = (values: string[]) => (isMirror ? values : values.flatMap((value) => value.split(',')));
  return itemsOf(before)
    .filter((item) => !itemsOf(now).includes(item))
    .map((item) => `${flagName(name)}=${isMirror ? shownMirror(item) : item}`);
}

/** Any part of a URL but its scheme and host can have a credential. */
function shownMirror(mirror: string): string {
  const [, name = '', url = ''] = /^([^=/]+=)?(.*)$/s.exec(mirror)!;
  if (!URL.canParse(url)) return '***';
  const { protocol, username, password, host, pathname, search, hash } = new URL(url);
  const rest = pathname + search + hash === '/' ? '' : '/***';
  return `${name}${protocol}//${username || password ? '***@' : ''}${host}${rest}`;
}

/** The start of the line that lists the dropped values. */
export const DROPPED = 'dropped remembered values: ';

export function droppedLine(values: readonly string[]): string {
  return DROPPED + values.join(', ');
}

export function inheritedLine(names: readonly string[]): string {
  return `using remembered flags: ${names.join(', ')} (reset one with --forget FLAG)`;
}

export function flagName(attribute: string): string {
  return `--${attribute.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`)}`;
}
