// Shared implementation of `label` and `annotate`: sets and removes keys on one object at a time. Each patch carries
// the resourceVersion, so a concurrent change causes a conflict and a retry.

import { again } from '../../messaging/client/again.ts';
import type { Client } from '../../messaging/client/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { typedName } from '../print/output.ts';
import { discoverSelections, pathsOf, type Selection } from '../resources.ts';
import type { Session } from '../session.ts';
import { dryRunOf, marked } from './dry-run.ts';
import { type Pairs, pairsOf, splitPairs } from './pairs.ts';

export interface ChangeOptions {
  readonly overwrite?: boolean;
  readonly selector?: string;
  readonly all?: boolean;
  readonly dryRun?: string | true;
}

export interface Words {
  readonly verb: 'label' | 'annotate';
  readonly what: 'label' | 'annotation';
  readonly field: 'labels' | 'annotations';
  readonly example: string;
  /** Returns the result to print for an object, such as "labeled". */
  readonly done: (pairs: Pairs, isChanged: boolean) => string;
  /** Returns the error message for keys that already have a different value. */
  readonly clash: (present: readonly (readonly [string, string])[]) => string;
}

export function changeCommand(words: Words): CommandDefinition<ChangeOptions> {
  return {
    declare(command) {
      command
        .argument('[args...]')
        .usage('(KIND NAME... | KIND/NAME... | KIND -l LABELS | KIND --all) KEY=VALUE... KEY-... [options]')
        .option('--overwrite', `replace the value of an existing ${words.what}`)
        .option('-l, --selector <labels>', 'label selector, such as app=web')
        .option('--all', 'all objects of the kind in the namespace')
        .option('--dry-run [mode]', 'none, or server to validate without storing')
        .addHelpText('after', ['', 'Examples:', words.example].join('\n'));
    },
    run: (session, args, options) => change(session, args, options, words),
  };
}

async function change(
  session: Session,
  args: readonly string[],
  options: ChangeOptions,
  words: Words,
): Promise<void> {
  const dryRun = dryRunOf(options.dryRun);
  const split = splitPairs(args);
  const selections = await discoverSelections(session, split.objects, words.verb);
  if (split.pairs.length === 0) throw new UsageError(`at least one ${words.what} update is required`);
  const pairs = pairsOf(split.pairs, words.what);
  const client = await session.client();
  for (const selection of selections) {
    const paths = await pathsOf(session, client, selection, options);
    if (!paths) {
      throw new UsageError(
        'one or more resources must be specified as <resource> <name> or <resource>/<name>',
      );
    }
    for (const path of paths) {
      await one(session, client, selection, path, {
        pairs,
        dryRun,
        overwrite: options.overwrite === true,
        words,
      });
    }
  }
}

interface Wanted {
  readonly pairs: Pairs;
  readonly dryRun: boolean;
  readonly overwrite: boolean;
  readonly words: Words;
}

async function one(
  session: Session,
  client: Client,
  { kind }: Selection,
  path: string,
  { pairs, dryRun, overwrite, words }: Wanted,
): Promise<void> {
  await again(async () => {
    const object = await client.get(kind.plural, path);
    const present: Readonly<Record<string, string>> = object.metadata[words.field] ?? {};
    if (!overwrite) checkClash(present, pairs, words);
    for (const key of pairs.remove) {
      if (!Object.hasOwn(present, key)) session.print(`${words.what} "${key}" not found.`);
    }
    const isChanged = await store(client, kind.plural, path, object, { pairs, dryRun, overwrite, words });
    session.print(marked(`${typedName(object)} ${words.done(pairs, isChanged)}`, dryRun));
  });
}

function checkClash(present: Readonly<Record<string, string>>, { set }: Pairs, words: Words): void {
  const others = Object.entries(set).filter(
    ([key, value]) => Object.hasOwn(present, key) && present[key] !== value,
  );
  if (others.length > 0)
    throw new UsageError(words.clash(others.map(([key]) => [key, present[key]!] as const)));
}

async function store(
  client: Client,
  plural: string,
  path: string,
  { metadata }: KubeObject,
  { pairs: { set, remove }, dryRun, words: { field } }: Wanted,
): Promise<boolean> {
  const present = metadata[field] ?? {};
  const gone = remove.filter((key) => Object.hasOwn(present, key));
  const isChanged = gone.length > 0 || Object.entries(set).some(([key, value]) => present[key] !== value);
  if (!isChanged) return false;
  const change = { ...set, ...Object.fromEntries(gone.map((key) => [key, null])) };
  const patch = { metadata: { [field]: change } };
  await client.patch(plural, path, patch, { dryRun, resourceVersion: metadata.resourceVersion });
  return true;
}
