// The effect that deletes the objects of a terminating Namespace, and reports those that remain.
import { encode } from '../../messaging/envelope.ts';
import { fromToken, idOfKey, isUnboundedPlural, toToken } from '../../messaging/identity.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { hasCode } from '../../schemas/errors.ts';
import { podKind } from '../../schemas/pod/kind.ts';
import { entriesIn } from '../admission/namespaced.ts';
import type { EffectScope, PerformEffect } from '../machines/index.ts';
import { objectBucket, type ViewEntry } from '../runtime/index.ts';
import type { NamespaceContent } from './namespace-conditions.ts';

/** Delete requests sent concurrently. */
const DELETE_BATCH_SIZE = 50;
const MAX_FAILURES = 5;
const MAX_FAILURE_LENGTH = 1_024;

/** Pods go first, so that none runs without its NetworkPolicies, Secrets and permissions. */
export const drain: PerformEffect = async (_params, scope) => {
  const before = await contentsOf(scope);
  if (before.length === 0) return drained(scope);
  const pods = before.filter(({ key }) => idOfKey(key).plural === podKind.plural);
  const failures = await deleteAll(pods.length > 0 ? pods : before, scope);
  const remaining = await contentsOf(scope);
  return remaining.length === 0 ? drained(scope) : summarizeContent(remaining, failures);
};

/** Has the nodes remove the logs that they keep of its pods. A node that misses this finds out at its next check. */
function drained({ view, world, cluster, self }: EffectScope): { type: 'namespace.empty' } {
  const subjects = subjectsOf(cluster);
  const body = encode({ namespace: self.name });
  for (const { key } of view.all('nodes'))
    world.bus.publish(subjects.node(idOfKey(key).name, 'drained'), body);
  return { type: 'namespace.empty' };
}

async function contentsOf({ view, world, cluster, self }: EffectScope): Promise<ViewEntry[]> {
  const bucket = await objectBucket({ world, cluster });
  await view.reach(await bucket.lastRevision());
  const large = () =>
    view.idle.largeKinds.filter((plural) => view.idle.summaryIfLarge(plural)!.namespaces.has(self.name));
  do await Promise.all(large().map((plural) => view.idle.load(plural)));
  while (!large().every((plural) => view.idle.isWhole(plural)));
  return [...view.plurals()].flatMap((plural) => {
    if (!isUnboundedPlural(plural)) return entriesIn(view, plural, self.name);
    // An index would keep all idle records of the kind in the view.
    const prefix = `${plural}.${toToken(self.name)}.`;
    return [...view.all(plural)].filter(({ key }) => key.startsWith(prefix));
  });
}

/** Returns the first errors. The next round retries every object that still exists. */
async function deleteAll(entries: readonly ViewEntry[], scope: EffectScope): Promise<string[]> {
  const failures = new Set<string>();
  const undeleted = entries.filter(({ record }) => record.object.metadata.deletionTimestamp === undefined);
  for (let from = 0; from < undeleted.length && !scope.signal.aborted; from += DELETE_BATCH_SIZE) {
    await Promise.all(
      undeleted.slice(from, from + DELETE_BATCH_SIZE).map(async ({ key, record }) => {
        const body = { preconditions: { uid: record.object.metadata.uid } };
        await scope.ask(idOfKey(key), { type: 'object.delete', body }).catch((error: Error) => {
          const { message } = error;
          if (!hasCode(error, 'NOT_FOUND', 'CONFLICT')) failures.add(message.slice(0, MAX_FAILURE_LENGTH));
        });
      }),
    );
  }
  return [...failures].sort().slice(0, MAX_FAILURES);
}

function summarizeContent(entries: readonly ViewEntry[], failures: string[]): NamespaceContent {
  const [resources, finalizers] = [new Map<string, number>(), new Map<string, number>()];
  const count = (counts: Map<string, number>, name: string) => counts.set(name, (counts.get(name) ?? 0) + 1);
  for (const { key, record } of entries) {
    const { apiVersion, metadata } = record.object;
    const { plural } = idOfKey(key);
    const group = apiVersion.slice(0, Math.max(0, apiVersion.indexOf('/')));
    count(resources, `${fromToken(plural).split('.')[0]}.${group}`);
    if (metadata.deletionTimestamp) for (const name of metadata.finalizers ?? []) count(finalizers, name);
  }
  return {
    type: 'namespace.content',
    resources: Object.fromEntries(resources),
    finalizers: Object.fromEntries(finalizers),
    failures,
  };
}
