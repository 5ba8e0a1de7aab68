// Shared implementation of `label` and `annotate`: sets and removes keys on one object at a time. Each patch carries
// the resourceVersion, so a concurrent change causes a conflict and a retry.

import type { Client } from '../../client/index.ts';
import { retryOnConflict } from '../../client/retry-on-conflict.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { typedName } from '../print/output.ts';
import { discoverSelections, resolveClientPaths, type Selection } from '../resources.ts';
import type { Session } from '../session.ts';
import { markDryRun, parseDryRun } from './dry-run.ts';
import { type Pairs, parsePairs, splitPairs } from './pairs.ts';

export interface ChangeOptions {
  readonly overwrite?: boolean;
  readonly selector?: string;
  readonly all?: boolean;
  readonly dryRun?: string | true;
}

export interface MetadataCommandSpec {
  readonly verb: 'label' | 'annotate';
  readonly noun: 'label' | 'annotation';
  readonly field: 'labels' | 'annotations';
  readonly example: string;
  /** Returns the result to print for an object, such as "labeled". */
  readonly resultText: (pairs: Pairs, isChanged: boolean) => string;
  /** Returns the error message for keys that already have a different value. */
  readonly conflictMessage: (present: readonly (readonly [string, string])[]) => string;
}

export function metadataCommand(spec: MetadataCommandSpec): CommandDefinition<ChangeOptions> {
  return {
    declare(command) {
      command
        .argument('[args...]')
        .usage('(KIND NAME... | KIND/NAME... | KIND -l LABELS | KIND --all) KEY=VALUE... KEY-... [options]')
        .option('--overwrite', `replace the value of an existing ${spec.noun}`)
        .option('-l, --selector <labels>', 'label selector, such as app=web')
        .option('--all', 'all objects of the kind in the namespace')
        .option('--dry-run [mode]', 'validate without storing: =server (if no mode is given) or =none')
        .addHelpText('after', ['', 'Examples:', spec.example].join('\n'));
    },
    run: (session, args, options) => changeMetadata(session, args, options, spec),
  };
}

async function changeMetadata(
  session: Session,
  args: readonly string[],
  options: ChangeOptions,
  spec: MetadataCommandSpec,
): Promise<void> {
  const dryRun = parseDryRun(options.dryRun);
  const split = splitPairs(args);
  const selections = await discoverSelections(session, split.objects, spec.verb);
  if (split.pairs.length === 0) throw new UsageError(`at least one ${spec.noun} update is required`);
  const pairs = parsePairs(split.pairs, spec.noun);
  const client = await session.client();
  for (const selection of selections) {
    const paths = await resolveClientPaths(session, client, selection, options);
    if (!paths) {
      throw new UsageError(
        'one or more resources must be specified as <resource> <name> or <resource>/<name>',
      );
    }
    for (const path of paths) {
      await updateObject(session, client, selection, path, {
        pairs,
        dryRun,
        overwrite: options.overwrite === true,
        spec,
      });
    }
  }
}

interface MetadataChange {
  readonly pairs: Pairs;
  readonly dryRun: boolean;
  readonly overwrite: boolean;
  readonly spec: MetadataCommandSpec;
}

async function updateObject(
  session: Session,
  client: Client,
  { kind }: Selection,
  path: string,
  { pairs, dryRun, overwrite, spec }: MetadataChange,
): Promise<void> {
  await retryOnConflict(async () => {
    const object = await client.get(exactPlural(kind), path);
    const present: Readonly<Record<string, string>> = object.metadata[spec.field] ?? {};
    if (!overwrite) checkConflicts(present, pairs, spec);
    for (const key of pairs.remove) {
      if (!Object.hasOwn(present, key)) session.print(`${spec.noun} "${key}" not found.`);
    }
    const isChanged = await patchMetadata(client, exactPlural(kind), path, object, {
      pairs,
      dryRun,
      overwrite,
      spec,
    });
    session.print(markDryRun(`${typedName(object)} ${spec.resultText(pairs, isChanged)}`, dryRun));
  });
}

function checkConflicts(
  present: Readonly<Record<string, string>>,
  { set }: Pairs,
  spec: MetadataCommandSpec,
): void {
  const conflicts = Object.entries(set).filter(
    ([key, value]) => Object.hasOwn(present, key) && present[key] !== value,
  );
  if (conflicts.length > 0)
    throw new UsageError(spec.conflictMessage(conflicts.map(([key]) => [key, present[key]!] as const)));
}

async function patchMetadata(
  client: Client,
  plural: string,
  path: string,
  { metadata }: KubeObject,
  { pairs: { set, remove }, dryRun, spec: { field } }: MetadataChange,
): Promise<boolean> {
  const present = metadata[field] ?? {};
  const removed = remove.filter((key) => Object.hasOwn(present, key));
  const isChanged = removed.length > 0 || Object.entries(set).some(([key, value]) => present[key] !== value);
  if (!isChanged) return false;
  const changeMetadata = { ...set, ...Object.fromEntries(removed.map((key) => [key, null])) };
  const patch = { metadata: { [field]: changeMetadata } };
  await client.patch(plural, path, patch, { dryRun, resourceVersion: metadata.resourceVersion });
  return true;
}
