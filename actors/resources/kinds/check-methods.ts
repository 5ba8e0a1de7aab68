// Finds the stored work that calls a method which a release of a kind from `defineHandlers` lacks.
//
// A new release is refused, since its author can still add the name. One that has run before must be able to start
// again, beside a canary or as a rollback, so it gets a warning. So does a hot reload, whose earlier code has stopped.
//
// Neither a release's digest nor a record's shape covers methods. So a release that lacks a method of the last one
// reads the records of all kinds of its service, since any of them can hold a message for this kind.

import { subjectsOf } from '../../../messaging/subjects.ts';
import { latestFirst, type Releases } from '../../../schemas/custom/releases.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import { asDurable, type DurableDefinition, storedWorkFor, transitionTypes } from '../../machines/index.ts';
import { hasHost, inNewestVersion } from '../../runtime/index.ts';
import type { ActorDefinition, VerbHost } from '../definition/definition.ts';
import { ProblemList } from './problem-list.ts';
import { methodsDigest } from './published-release.ts';

/** A check yields to the event loop after this many records. */
export const BATCH = 1_000;

export type CheckHost = Pick<VerbHost, 'world' | 'cluster' | 'view' | 'bucket'>;

export interface StartingReplica {
  /** The plurals of its kinds that have no running replica. */
  readonly unhosted?: readonly string[];
  /** All its kinds, including the checked one. */
  readonly definitions: readonly ActorDefinition[];
  readonly hotReload?: boolean | undefined;
  /** The name of its service, if it has one. */
  readonly service?: string | undefined;
}

const KEPT =
  'stored work calls methods that this release lacks; unless a replica with them runs it, it becomes dead letters, ' +
  'which a retry applies once a release has these names again';

const REMEDY =
  'Keep each name in `mutations` or `handlers` until that work has ended: as a second name of the renamed function, ' +
  'or as an empty function to drop the work.';

/** Errors: `INVALID`. */
export async function checkMethods(
  definition: DurableDefinition,
  { definitions, hotReload }: StartingReplica,
  releases: Releases,
  { world, view, cluster }: CheckHost,
): Promise<void> {
  const methods = droppedMethods(definition, releases);
  if (methods.length === 0) return;
  const { kind, plural, functions } = definition.kind;
  const problems = new ProblemList();
  let seen = 0;
  for (const holder of definitions)
    for await (const entry of view.idle.records(holder.kind.plural)) {
      const { key, record } = entry;
      entry.compact();
      if (++seen % BATCH === 0) await world.clock.sleep(0);
      // An upgrade may rename the work. The check of its own kind reports one that throws.
      const work = orElse([], () => [
        ...storedWorkFor(plural, key, inNewestVersion(record, asDurable(holder), key)),
      ]);
      const texts = work
        .filter(({ method, isAwaited }) => methods.includes(method) && !(isAwaited && functions!.has(method)))
        .map(({ method, sort }) => `stored work calls the method "${method}": ${sort}`);
      for (const text of new Set(texts)) problems.add(text, key);
    }
  const { lines } = problems;
  if (lines.length > 0 && (hotReload || hasRunBefore(definition, releases)))
    return world.trace.log('warn', KEPT, { kind, methods, work: lines });
  if (lines.length > 0)
    throw new TroupeError('INVALID', [`${kind}: this release lacks a method:`, ...lines, REMEDY].join('\n'));
  if (!(await hasHost(world.bus, subjectsOf(cluster), plural))) return;
  const text =
    'running replicas have methods that this release lacks; later work for them becomes dead letters, ' +
    'which a retry applies once a release has these names again';
  world.trace.log('warn', text, { kind, methods });
}

/** It compares only the methods, so a revert that keeps other changes counts too. */
function hasRunBefore({ announced }: DurableDefinition, { started, checked }: Releases): boolean {
  const known = [...started.map(methodsDigest), ...(checked?.formerMethods ?? [])];
  return known.includes(methodsDigest(announced()));
}

/** The mutations and handlers of the release that started last which this one lacks, or has turned into queries. */
function droppedMethods({ handlers, announced }: DurableDefinition, releases: Releases): string[] {
  const [last] = latestFirst(releases);
  if (!handlers || !last) return [];
  const own = new Set(transitionTypes(announced().handlers));
  return transitionTypes(last.handlers).filter((type) => !own.has(type));
}
