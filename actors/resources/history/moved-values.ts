// Reads the values that the cleaner has copied, since a view keeps only their positions (moves.ts).
import { inParallel } from '../../../messaging/parallel.ts';
import { type Move, throwNoLeader, ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';

const MAX_READS = 256;
const PARALLEL_READS = 64;

/** The first moves, as many as one reply reads. The last one can exceed `maxBytes`. */
export function firstMoves(moves: readonly Move[], maxBytes: number): Move[] {
  let count = 0;
  for (let bytes = 0; count < Math.min(moves.length, MAX_READS) && bytes < maxBytes; count += 1)
    bytes += moves[count]!.sizeBytes;
  return moves.slice(0, count);
}

/** A value is missing only if a later change has replaced it. Errors: `UNAVAILABLE`. */
export async function readMoved(
  { view, bucket }: Pick<VerbHost, 'bucket' | 'view'>,
  moves: readonly Move[],
): Promise<Map<Move, ViewEntry>> {
  const values = new Map<Move, ViewEntry>();
  await inParallel(moves, PARALLEL_READS, async (move) => {
    const { key, to, version } = move;
    const held = view.get(key);
    if (held?.revision === version) return void values.set(move, held);
    // The value may have moved again.
    const stored = (await bucket.getRevision(key, to)) ?? (await bucket.get(key, { confirmed: true }));
    if (stored?.revision === version) values.set(move, new ViewEntry(stored));
  }).catch(throwNoLeader);
  return values;
}
