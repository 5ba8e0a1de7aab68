// Counts the actors of a kind that is too large to watch, by state. It holds one page of a list, and a few actors of
// each state for the map.
import type { Client } from '../../client/index.ts';
import { qualifiedKindName } from '../../client/target.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import { withOwnDiagnosis } from '../model/diagnosis.ts';
import type { Item, StateCount } from '../model/protocol.ts';
import { mapItemOf } from '../model/summary.ts';

/** A kind with more actors than `watched` is counted instead. */
export const CENSUS_LIMITS = { watched: 5_000, page: 1_000 };
const SAMPLES_PER_STATE = 8;
/** A kind's own `status` can have any phase, so further ones are counted together. */
const MAX_STATES = 100;
const OTHER = 'Other states';

export interface Tally {
  readonly states: readonly StateCount[];
  readonly samples: readonly Item[];
  readonly isComplete: boolean;
}

/** Only the pages of a large kind lack the number of the remaining objects. Errors: those of a list. */
export async function isLargeKind(client: Client, kind: Kind, namespace: string): Promise<boolean> {
  const { metadata } = await client.list(qualifiedKindName(kind), { namespace, limit: 1 });
  const { remainingItemCount = Infinity } = metadata as { remainingItemCount?: number };
  return !!metadata.continue && remainingItemCount >= CENSUS_LIMITS.watched;
}

/** Yields the tally so far after each page. Errors: those of a list, such as `GONE` if the kind changes too fast. */
export async function* takeCensus(
  client: Client,
  kind: Kind,
  kinds: KindTable,
  namespace: string,
): AsyncGenerator<Tally> {
  const states = new Map<string, StateCount>();
  const samples: Item[] = [];
  let token: string | undefined;
  do {
    const options = { namespace, limit: CENSUS_LIMITS.page, continue: token };
    const { items, metadata } = await client.list(qualifiedKindName(kind), options);
    for (const object of items) {
      const item = withOwnDiagnosis(mapItemOf(object, kind, kinds), object);
      const status = states.has(item.status) || states.size < MAX_STATES ? item.status : OTHER;
      const count = (states.get(status)?.count ?? 0) + 1;
      states.set(status, { status, health: item.health, count });
      if (count <= SAMPLES_PER_STATE) samples.push({ ...item, status });
    }
    token = metadata.continue;
    yield { states: [...states.values()], samples: [...samples], isComplete: !token };
  } while (token);
}
