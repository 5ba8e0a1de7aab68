// Carries out `troupe actor rollback`. The newer release stores its records in the former version, and the former
// release continues the actors whose state it lacks in the states that the command names.

import { idOfKey } from '../../../messaging/identity.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import type { Releases } from '../../../schemas/custom/releases.ts';
import { type ActorRecord, type Runtime, UPGRADE, versionOf } from '../../runtime/index.ts';
import type { DurableDefinition } from '../definition/definition.ts';
import { isOutdated } from '../lifecycle/release.ts';
import { withMovedStates } from '../upgrades/rename-states.ts';
import { nodesOf } from '../xstate/charts.ts';
import { releasesIn } from './kind-releases.ts';

const BATCH = 64;
const CHECK_MS = 2_000;

/** The record version above which this release must not write; undefined without a rollback. */
export function heldVersion(
  { rollback, started }: Releases,
  definition: DurableDefinition,
): number | undefined {
  const own = rollback && started.find(({ id }) => id === definition.announced().id);
  return own && own.serial <= rollback.serial && own.version > rollback.version
    ? rollback.version
    : undefined;
}

/** Returns the same record, unless a release that is rolled back has left it in a state that this one lacks. */
export function withMoves(
  record: ActorRecord,
  { rollback, started }: Releases,
  definition: DurableDefinition,
): ActorRecord {
  const { release, value } = record.actor;
  const isLeft =
    rollback && started.some((one) => one.digest === release?.digest && one.serial <= rollback.serial);
  if (!isLeft || !isOutdated(record, definition)) return record;
  const known = new Set(nodesOf(definition.machine.root).map(({ path }) => path.join('.')));
  const up = Object.fromEntries(Object.entries(rollback.moves).filter(([state]) => !known.has(state)));
  const moved = withMovedStates(record, up);
  return moved.actor.value === value ? record : moved;
}

/** Rewrites the records that a rollback concerns, until the host stops. */
export function followRollbacks(host: Runtime, definition: DurableDefinition): void {
  const { view, world, stopped } = host;
  let isRunning = false;
  let finished: string | undefined;
  const requested = () => JSON.stringify(releasesIn(view, definition).rollback);
  const run = async (): Promise<void> => {
    if (isRunning) return;
    isRunning = true;
    // Not retry(): it also repeats without an error, for the records of shards that are changing hands.
    while (!stopped.aborted && requested() !== undefined && requested() !== finished) {
      const request = requested();
      try {
        if ((await rewrite(host, definition)) === 0) finished = request;
      } catch (error) {
        if (!stopped.aborted)
          world.trace.log('warn', 'failed to prepare a rollback', { message: String(error) });
      }
      if (finished !== request) await world.clock.sleep(CHECK_MS, stopped);
    }
    isRunning = false;
  };
  stopped.addEventListener(
    'abort',
    view.onChange(() => void run(), [definitionKind.plural]),
  );
  void run();
}

/** Resolves to the number of records that needed it, including those of other replicas. */
async function rewrite(host: Runtime, definition: DurableDefinition): Promise<number> {
  const releases = releasesIn(host.view, definition);
  const version = heldVersion(releases, definition) ?? Infinity;
  if (version === Infinity && Object.keys(releases.rollback?.moves ?? {}).length === 0) return 0;
  const batch: Promise<unknown>[] = [];
  let count = 0;
  for await (const entry of host.view.idle.records(definition.kind.plural, host.stopped)) {
    const { key, record } = entry;
    entry.compact();
    // A paused actor is moved when it is resumed.
    const mustMove = !record.actor.isPaused && withMoves(record, releases, definition) !== record;
    if (versionOf(record) <= version && !mustMove) continue;
    count += 1;
    const id = idOfKey(key);
    if (host.accepts(id)) batch.push(new Promise((answer) => host.deliver(id, { type: UPGRADE }, answer)));
    if (batch.length >= BATCH) await Promise.all(batch.splice(0));
  }
  await Promise.all(batch);
  return count;
}
