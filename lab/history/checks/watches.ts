// Checks that each watch delivers every change after its list, once and in order, until it gets 410.
import type { Watch } from '../history.ts';
import type { Evidence } from './evidence.ts';
import type { CheckName, Finding } from './finding.ts';

export function* checkWatch(evidence: Evidence, { list, events }: Watch): Generator<Finding> {
  const log = evidence.versionsOfPlural(list.plural);
  const names = new Set(list.objects.map(({ name }) => name));
  let position = list.revision!;
  for (const { type, revision, object, atMs } of events) {
    const found = (check: CheckName, text: string): Finding => {
      return { check, message: `the watch of ${list.plural} by ${list.client} ${text}`, atMs };
    };
    // A bookmark may repeat the position, and includes the change at its revision.
    const passed = object ? revision - 1 : revision;
    if (passed < position) {
      yield found('watch-order', `got ${type} at ${revision} after ${position}`);
      continue;
    }
    const next = log.indexAfter(position);
    const skipped = log.indexAfter(passed) - next;
    if (skipped > 0) {
      const first = `${log.versions[next]!.key} at ${log.versions[next]!.revision}`;
      yield found('watch-gap', `skipped ${skipped} changes from ${position} to ${revision}, first ${first}`);
    }
    position = revision;
    if (!object) continue;
    if (names.has(object.name) === (type === 'ADDED'))
      yield found('watch-type', `got ${type} for ${object.name} at ${revision}`);
    if (type === 'DELETED') names.delete(object.name);
    else names.add(object.name);
  }
}
