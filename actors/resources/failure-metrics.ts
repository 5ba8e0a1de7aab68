// The parts of `troupe_failures` that no actor's owner can count: dead letters, and kinds without a replica. One host
// reports each, so that the sum over all hosts is right.
import { fromToken } from '../../messaging/identity.ts';
import { type Family, family, type LabeledCounter } from '../../messaging/telemetry/metrics.ts';
import { storagePlural } from '../../schemas/custom/custom-kind.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { isFailedWork, kindOfDeadLetter } from '../../schemas/custom/failures.ts';
import { type DeadLetter, deadLetterKind } from '../../schemas/dead-letter.ts';
import { hasHost, readEntries, succeedsWithin, type View } from '../runtime/index.ts';
import type { Host } from './host.ts';

/** The host with the shard of this name counts the dead letters. */
const COUNTER = { plural: deadLetterKind.plural, namespace: '', name: 'count' };
/** A scrape waits this long for a new count, and then gets the previous one. */
const WAIT_MS = 2_000;
/** After a count, the next one waits this many times as long as it took. */
const PAUSE_FACTOR = 20;
/** A view that reloads misses the deletions of what it had omitted, so a count is not kept for longer than this. */
const MAX_AGE_MS = 600_000;

const countsByHost = new WeakMap<Host, DeadLetterCounts>();

/** By kind that exceeds a limit: the time from which its oldest dead letter is deleted. One host knows them. */
export const deadLetterExpiries = new WeakMap<View, ReadonlyMap<string, number>>();

export function expiryFamily({ view }: Host): Family {
  const samples = [...(deadLetterExpiries.get(view) ?? [])].map(([kind, atMs]) => ({
    labels: { resource: storagePlural(kind) },
    value: Math.floor(atMs / 1_000),
  }));
  const help = 'When the limits begin to delete the dead letters of a kind that exceeds them.';
  return family('gauge', 'dead_letters_expiry_timestamp_seconds', help, samples);
}

/** `served` has the kinds that this process runs. */
export async function addSharedFailures(
  host: Host,
  served: readonly (string | undefined)[],
  failures: LabeledCounter,
): Promise<void> {
  if (host.hostedKind) return;
  const hosted = host.registry.all.flatMap(({ isHosted, kind }) => (isHosted ? kind.plural : []));
  const addUnserved = async (plural: string) => {
    if (!host.hasLease({ plural: definitionKind.plural, namespace: '', name: fromToken(plural) })) return;
    const isWaiting = !served.includes(plural) && (await isUnservedWithActors(host, plural));
    failures.add([plural, 'unserved'], Number(isWaiting));
  };
  const addLetters = async () => {
    if (!host.hasLease(COUNTER)) return;
    const letters = countsByHost.get(host) ?? new DeadLetterCounts(host);
    countsByHost.set(host, letters);
    await succeedsWithin(host.world.clock, WAIT_MS, letters.update());
    if (!letters.counts) return;
    for (const plural of new Set([...hosted, ...letters.counts.keys()])) {
      const { deadLetter = 0, refused = 0 } = letters.counts.get(plural) ?? {};
      failures.add([plural, 'deadLetter'], deadLetter);
      if (refused > 0) failures.add([plural, 'refused'], refused);
    }
  };
  const unserved = Promise.all(hosted.map(addUnserved));
  await Promise.all([succeedsWithin(host.world.clock, WAIT_MS, unserved), addLetters()]);
}

async function isUnservedWithActors(host: Host, plural: string): Promise<boolean> {
  const { world, subjects, view, bucket, index, stopped: signal } = host;
  if (await hasHost(world.bus, subjects, plural)) return false;
  if (view.idle.isWhole(plural)) return view.count(plural) > 0;
  return index.inTurn(async () => {
    for await (const event of readEntries(bucket, { filter: `${plural}.>`, headersOnly: true, signal }))
      if (event.type === 'entry' && event.entry.operation === 'put') return true;
    return false;
  });
}

type LetterCounts = Record<'deadLetter' | 'refused', number>;

/** The view omits most of many dead letters, so they are read again after a change, and not kept. */
class DeadLetterCounts {
  /** By plural. Undefined until they have been read once. */
  counts: ReadonlyMap<string, LetterCounts> | undefined;
  private readonly host: Host;
  private hasChanged = true;
  private nextAtMs = 0;
  private counting: Promise<void> | undefined;

  constructor(host: Host) {
    this.host = host;
    host.view.onChange(() => {
      this.hasChanged = true;
    }, [COUNTER.plural]);
  }

  /** Errors: those of the store. */
  async update(): Promise<void> {
    const waitedMs = this.host.world.clock.monotonic() - this.nextAtMs;
    if (waitedMs >= (this.hasChanged ? 0 : MAX_AGE_MS)) {
      this.counting ??= this.count().finally(() => {
        this.counting = undefined;
      });
    }
    await this.counting;
  }

  private async count(): Promise<void> {
    const { view, world } = this.host;
    const startMs = world.clock.monotonic();
    const isInMemory = view.idle.isWhole(COUNTER.plural);
    const counts = new Map<string, LetterCounts>();
    this.hasChanged = false;
    try {
      for await (const entry of view.idle.records(COUNTER.plural)) {
        const letter = entry.record.object as DeadLetter;
        const plural = storagePlural(String(kindOfDeadLetter(letter)));
        if (isFailedWork(letter)) {
          const count = counts.get(plural) ?? { deadLetter: 0, refused: 0 };
          count[letter.spec?.final === 'Refused' ? 'refused' : 'deadLetter'] += 1;
          counts.set(plural, count);
        }
        entry.compact();
      }
    } catch (error) {
      this.hasChanged = true;
      throw error;
    }
    this.counts = counts;
    const endMs = world.clock.monotonic();
    this.nextAtMs = endMs + (isInMemory ? 0 : PAUSE_FACTOR * (endMs - startMs));
  }
}
