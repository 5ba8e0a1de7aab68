// Checks that gets, lists and 404 replies reflect every change that was known before their request started.
import { hasSucceeded, keyOf, type Operation, type Version } from '../history.ts';
import type { Deletions } from './deletions.ts';
import type { Evidence } from './evidence.ts';
import { type Finding, finding } from './finding.ts';

export function* checkReads(evidence: Evidence, deletions: Deletions): Generator<Finding> {
  const staleness = (key: string, shown: Version | undefined, { start, end }: Operation): string | false => {
    const known = evidence.versionsOfKey(key).newestBefore(start);
    if (!shown) {
      const exists = known !== undefined && !known.isDeleted && !deletions.mayBeDeleted(known.uid, end);
      return exists && `lacks ${key}, which was known at ${known.revision}`;
    }
    if (known && shown.revision < known.revision)
      return `shows ${key} at ${shown.revision}, but ${known.revision} was known`;
    const deletion = deletions.deletedBefore(shown.uid, start);
    return deletion !== undefined && `shows ${key}, which request ${deletion.id} had deleted`;
  };

  function* checkList(list: Operation): Generator<Finding> {
    const { plural, start, end, revision = 0 } = list;
    const items = new Map(list.objects.map((item) => [keyOf({ plural, name: item.name }), item]));
    for (const [key, log] of evidence.byKey) {
      if (log.versions[0]!.plural !== plural) continue;
      const [item, then] = [items.get(key), log.at(revision)];
      const stale = staleness(key, item, list);
      if (stale) yield finding(list.isFinal ? 'lost-write' : 'stale-read', list, stale);
      const mayBeAbsent = () => !then || then.isDeleted || deletions.mayBeDeleted(then.uid, end);
      if (item ? item.revision === then?.revision : mayBeAbsent()) continue;
      const text = `at ${revision} has ${key} at ${item?.revision ?? 'none'}, not at ${then?.revision ?? 'none'}`;
      yield finding('list-snapshot', list, text);
    }
    const known = evidence.versionsOfPlural(plural).newestBefore(start)?.revision ?? 0;
    if (revision < known) yield finding('stale-read', list, `is at ${revision}, but ${known} was known`);
  }

  for (const operation of evidence.history.operations) {
    const { verb, status, objects } = operation;
    if (verb === 'list') {
      if (hasSucceeded(operation)) yield* checkList(operation);
    } else if (status === 404 || (verb === 'get' && hasSucceeded(operation))) {
      const stale = staleness(keyOf(operation), objects[0], operation);
      if (stale) yield finding('stale-read', operation, stale);
    }
  }
}
