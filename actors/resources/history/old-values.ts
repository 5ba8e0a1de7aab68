// Reads the old values that the changes of a partial kind lack (idle-records.ts) from the store's history.
import type { Bucket } from '../../../messaging/ports.ts';
import { type PastChange, recordIn, throwNoLeader, type View, ViewEntry } from '../../runtime/index.ts';
import { isCreation, isOutcomeOnly } from './changes.ts';

const BATCH = 64;

/** A change stays incomplete if its old value is no longer retained. Errors: `UNAVAILABLE`. */
export async function restoreOldValues(
  { view, bucket }: { readonly view: View; readonly bucket: Bucket },
  changes: readonly PastChange[],
): Promise<void> {
  const incomplete = changes.filter(({ lacksBefore }) => lacksBefore);
  const restore = async (change: PastChange) => {
    const { key, revision, replaced, now } = change;
    if (replaced) {
      const old = await bucket.getRevision(key, replaced);
      return old && view.backlog.restore(change, recordIn(old) && new ViewEntry(old));
    }
    const history = await bucket.history(key);
    const previous = history.findLast((entry) => entry.revision < revision);
    if (previous) {
      // Entries are removed oldest first, so none after `previous` was missed if it is still there.
      if (!(await bucket.getRevision(key, previous.revision))) return;
      return view.backlog.restore(change, recordIn(previous) && new ViewEntry(previous));
    }
    const own = history.find((entry) => entry.revision === revision);
    if (now ? isCreation(now.record) : own && isOutcomeOnly(own)) view.backlog.restore(change, undefined);
    now?.compact();
  };
  for (let from = 0; from < incomplete.length; from += BATCH)
    await Promise.all(incomplete.slice(from, from + BATCH).map(restore)).catch(throwNoLeader);
}
