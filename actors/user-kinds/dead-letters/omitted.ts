// Counts the entries for review that the limits delete, in one further entry for each kind and namespace. An entry is
// deleted only after it is counted. The count stores the last revision that it covers, so none is counted twice.

import { type ActorId, idOfKey, keyOf } from '../../../messaging/identity.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { type DeadLetter, type DeadLetterSpec, deadLetterKind } from '../../../schemas/dead-letter.ts';
import type { SourceHost, VerbHost } from '../../resources/index.ts';
import { CREATE, objectRevisionOf } from '../../runtime/index.ts';

interface Excess {
  readonly key: string;
  readonly kind: string;
  readonly revision: number;
}

const SUMMARY = {
  origin: 'actor',
  code: 'TOO_LARGE',
  final: 'Reported',
  review: 'Omitted',
  message: 'older entries for review exceeded the limit, and were deleted',
} as const;

/** Returns the keys of those that are counted, and starts to count the others. Call it again while any is left. */
export function countedAmong(host: SourceHost, excess: readonly Excess[]): string[] {
  const groups = new Map<string, Excess[]>();
  for (const one of excess) {
    const key = keyOf({ ...idOfKey(one.key), name: `omitted-${sha256(one.kind).slice(0, 16)}` });
    if (!groups.has(key)) groups.set(key, []);
    groups.get(key)!.push(one);
  }
  return [...groups].flatMap(([key, letters]) => {
    const entry = host.view.get(key);
    const { omitted = 0, order = 0 } = (entry?.record.object as DeadLetter | undefined)?.spec ?? {};
    // A restored backup has new revisions, which can be lower.
    const through = order < (entry?.revision ?? 0) ? order : 0;
    const added = letters.filter(({ revision }) => revision > through);
    if (added.length > 0 && host.owns(idOfKey(key))) {
      const last = added.reduce((highest, { revision }) => Math.max(highest, revision), 0);
      const spec = { ...SUMMARY, kind: added[0]!.kind, omitted: omitted + added.length, order: last };
      store(host, idOfKey(key), spec, entry && objectRevisionOf(entry));
    }
    return letters.filter(({ revision }) => revision <= through).map((one) => one.key);
  });
}

function store(host: SourceHost, id: ActorId, spec: DeadLetterSpec, revision: number | undefined): void {
  const { apiVersion, kind } = deadLetterKind;
  const event = revision
    ? { type: 'object.patch', body: { metadata: { resourceVersion: `${revision}` }, spec } }
    : {
        type: CREATE,
        body: { apiVersion, kind, metadata: { name: id.name, namespace: id.namespace }, spec },
      };
  (host as SourceHost & Pick<VerbHost, 'router'>).router
    .ask(id, event, { from: 'host' })
    .catch((error) =>
      host.world.trace.log('warn', 'failed to count the entries for review', { message: String(error) }),
    );
}
