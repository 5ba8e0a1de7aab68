// The difference between two JSON values, as JSON Patch operations that also hold the old values.
import type { FieldChange, ObjectChange } from '../../../messaging/history.ts';

/** Metadata that is left out because it only duplicates the rest of the diff. */
const IGNORED: ReadonlySet<string> = new Set([
  '/metadata/managedFields',
  '/metadata/annotations/kubectl.kubernetes.io~1last-applied-configuration',
]);

export function diffOf(oldValue: unknown, value: unknown, path = ''): FieldChange[] {
  if (oldValue === value || IGNORED.has(path)) return [];
  if (oldValue === undefined) return [{ op: 'add', path, value }];
  if (value === undefined) return [{ op: 'remove', path, oldValue }];
  if (!isContainer(oldValue) || !isContainer(value) || Array.isArray(oldValue) !== Array.isArray(value)) {
    return [{ op: 'replace', path, value, oldValue }];
  }
  const [before, after] = [new Map(Object.entries(oldValue)), new Map(Object.entries(value))];
  // Array items are removed from the end, so that the operations apply in order.
  const removed = [...before.keys()].filter((key) => !after.has(key)).reverse();
  return [...after.keys(), ...removed].flatMap((key) =>
    diffOf(before.get(key), after.get(key), `${path}/${key.replaceAll('~', '~0').replaceAll('/', '~1')}`),
  );
}

/** Omits values that do not fit in `maxBytes`, and then whole operations. */
export function boundedDiff(
  all: readonly FieldChange[],
  maxBytes: number,
): Pick<ObjectChange, 'diff' | 'truncated'> {
  const diff: FieldChange[] = [];
  let freeBytes = maxBytes;
  for (const change of all) {
    const shown = bytesOf(change) <= freeBytes ? change : { op: change.op, path: change.path };
    freeBytes -= bytesOf(shown);
    if (freeBytes < 0) break;
    diff.push(shown);
  }
  return all.every((change, at) => change === diff[at]) ? { diff } : { diff, truncated: true };
}

function bytesOf(change: FieldChange): number {
  return Buffer.byteLength(JSON.stringify(change)) + 1;
}

function isContainer(value: unknown): value is object {
  return typeof value === 'object' && value !== null;
}
