// Refuses to start a release of a kind from `defineHandlers` that drops a method while stored work calls it.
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

/** A check yields to the event loop after this many records. */
export const BATCH = 1_000;

export type CheckHost = Pick<VerbHost, 'world' | 'cluster' | 'view' | 'bucket'>;

const REMEDY =
  'Keep each name in `mutations` or `handlers` until that work has ended: as a second name of the renamed function, ' +
  'or as an empty function to drop the work.';

/** `kinds` includes the checked one. Errors: `INVALID`. */
export async function checkMethods(
  definition: DurableDefinition,
  kinds: readonly ActorDefinition[],
  releases: Releases,
  { world, view, cluster }: CheckHost,
): Promise<void> {
  const methods = droppedMethods(definition, releases);
  if (methods.length === 0) return;
  const { kind, plural, functions } = definition.kind;
  const problems = new ProblemList();
  let seen = 0;
  for (const holder of kinds)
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
  if (lines.length > 0)
    throw new TroupeError('INVALID', [`${kind}: this release lacks a method:`, ...lines, REMEDY].join('\n'));
  if (!(await hasHost(world.bus, subjectsOf(cluster), plural))) return;
  const text =
    'running replicas have methods that this release lacks; later work for them becomes dead letters, ' +
    'which a retry applies once a release has these names again';
  world.trace.log('warn', text, { kind, methods });
}

/** The mutations and handlers of the release that started last which this one lacks, or has turned into queries. */
function droppedMethods({ handlers, announced }: DurableDefinition, releases: Releases): string[] {
  const [last] = latestFirst(releases);
  if (!handlers || !last) return [];
  const own = new Set(transitionTypes(announced().handlers));
  return transitionTypes(last.handlers).filter((type) => !own.has(type));
}
