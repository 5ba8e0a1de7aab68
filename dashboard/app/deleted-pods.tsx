// The last lines of a workload's deleted pods.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DeletedPods } from '../model/protocol.ts';
import { type Actor, POLL_MS } from './actor.ts';
import { apiUrl } from './api.ts';
import { Empty, Loaded } from './notices.tsx';
import { timeText, usePage } from './page.ts';
import { LogLines } from './pod-parts.tsx';
import { useQuery } from './query.ts';

export const hasPods = (key: string): boolean =>
  /^(deployments|replicasets|statefulsets|daemonsets|jobs|cronjobs)\./.test(key);

/** A compact one is absent unless there is something to show. */
export function DeletedPodLogs({
  actor: { key },
  isCompact,
}: {
  readonly actor: Actor;
  readonly isCompact?: boolean;
}): VNode | null {
  const page = usePage();
  const [uid, setUid] = useState<string>();
  // Each request reaches every node.
  const options = { cacheKey: key, pollIntervalMs: 10 * POLL_MS };
  const result = useQuery<DeletedPods>(apiUrl('deleted', { key, uid }), options);
  if (isCompact && !result.data?.shown && !result.data?.unread) return null;
  return (
    <Loaded result={result}>
      {({ pods, shown, unread }) => (
        <section class="details" aria-label="Deleted pods">
          {unread && <p class="muted">{unread}</p>}
          {shown && (
            <select
              aria-label="Deleted pod"
              value={shown.uid}
              onChange={({ currentTarget }) => setUid(currentTarget.value)}
            >
              {pods.map(({ name, uid, deletedAtMs, container, exitCode }) => (
                <option key={uid} value={uid}>
                  {name}/{container}: {exitCode ? `exit code ${exitCode}, ` : ''}deleted at{' '}
                  {timeText(page, deletedAtMs)}
                </option>
              ))}
            </select>
          )}
          {shown && <LogLines text={shown.text} search="" />}
          {!shown && !unread && <Empty title="No log of a deleted pod is kept" />}
        </section>
      )}
    </Loaded>
  );
}
