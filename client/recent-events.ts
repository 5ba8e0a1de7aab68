// The Events that explain why a wait timed out.
import type { Event } from '../schemas/event.ts';
import type { KubeObject } from '../schemas/object.ts';
import { orThrow } from '../schemas/or-throw.ts';
import type { LabelSelector } from '../schemas/references.ts';
import { formatSelector, selectorOf } from '../schemas/selector.ts';
import type { Client } from './client.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { awaitedClaims, missingClassAdvice } from './missing-class.ts';
import type { ListOptions } from './types.ts';

/** Lines for an error message: the object's Events, and the warnings of the pods that it selects. Never rejects. */
export async function recentEvents(
  client: Pick<Client, 'watch' | 'clock'>,
  awaited: KubeObject<unknown, unknown>,
): Promise<string> {
  const { metadata, spec: given } = awaited;
  const { namespace, uid } = metadata;
  const spec = given as { readonly template?: unknown; readonly selector?: LabelSelector } | undefined;
  const deadline = new AbortController();
  const timer = client.clock.after(CLIENT_LIMITS.eventsMs, () => deadline.abort());
  // Unlike a list, a watch stops at once when it is aborted.
  async function* existing(kind: string, options?: ListOptions): AsyncIterable<KubeObject> {
    for await (const { type, object } of client.watch(kind, {
      ...options,
      namespace: kind === 'storageclasses' ? undefined : namespace,
      signal: deadline.signal,
    })) {
      if (type === 'BOOKMARK') return;
      yield object;
    }
  }
  const events: Event[] = [];
  const collect = async (fieldSelector: string, uids: ReadonlySet<unknown>): Promise<void> => {
    for await (const event of existing('events', { fieldSelector }) as AsyncIterable<Event>) {
      if (uids.has(event.involvedObject?.uid)) events.push(event);
    }
  };
  const claims = new Set(awaitedClaims(awaited as KubeObject));
  let advice = '';
  let failure = '';
  try {
    await collect(`involvedObject.uid=${uid}`, new Set([uid]));
    if (spec?.template && spec.selector) {
      const labelSelector = formatSelector(orThrow(selectorOf(spec.selector)));
      const pods = new Set<unknown>();
      for await (const pod of existing('pods', { labelSelector })) {
        pods.add(pod.metadata.uid);
        for (const claim of awaitedClaims(pod)) claims.add(claim);
      }
      await collect('involvedObject.kind=Pod,type=Warning', pods);
    }
    if (deadline.signal.aborted) failure = 'no response from the cluster';
    // The Events are complete even if this client may not read claims or classes.
    else advice = await missingClassAdvice(claims, existing).catch(() => '');
  } catch (error) {
    failure = (error as Error).message;
  } finally {
    timer.cancel();
  }
  events.sort(
    (left, right) => Number(left.metadata.resourceVersion) - Number(right.metadata.resourceVersion),
  );
  const lines = events.slice(-CLIENT_LIMITS.eventsShown).map(lineOf);
  if (failure) lines.push(`(incomplete: ${failure})`);
  return (lines.length > 0 ? ['\nEvents:', ...lines].join('\n  ') : '') + advice;
}

function lineOf({
  type,
  reason,
  involvedObject: { kind = '', name },
  message = '',
  count = 1,
}: Event): string {
  const repeats = count > 1 ? ` (x${count})` : '';
  return `${type} ${reason} ${kind.toLowerCase()}/${name}: ${message.slice(0, 300)}${repeats}`;
}
