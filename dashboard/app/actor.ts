// A hook that loads one actor's current state, or its state at the selected time. A query reloads when its `reloadKey`
// changes, and keeps showing its last result while its `cacheKey` stays the same.
import type { ActorInspection } from '../../messaging/inspection.ts';
import type { RecordedCalls } from '../../messaging/recorded-call.ts';
import { conversationLines, type Line } from '../model/conversation.ts';
import { stateAt } from '../model/lanes.ts';
import type { ActorHistory, Commit, ObjectDetails } from '../model/protocol.ts';
import { stateLabel } from '../model/states.ts';
import { apiUrl } from './api.ts';
import { usePage } from './page.ts';
import { type Result, useQuery } from './query.ts';

export interface Actor {
  readonly key: string;
  readonly inspection: Result<ActorInspection>;
  readonly details: Result<ObjectDetails>;
  /** Undefined if the actor does not exist at the time shown. */
  readonly state: unknown;
  /** The actor's earlier states, oldest first. */
  readonly visited: readonly unknown[];
  readonly lines: readonly Line[];
  /** Its kind is from `defineHandlers`, so its statechart is Troupe's own. */
  readonly hasHandlers: boolean;
  readonly calls: Result<RecordedCalls>;
  /** Oldest first. */
  readonly commits: readonly Commit[];
}

export const POLL_MS = 1_500;

export function useActor(key: string): Actor {
  const { route, live, session } = usePage();
  const reloadKey = live.items.get(key)?.revision;
  const inspection = useQuery<ActorInspection>(apiUrl('actor', { key }), {
    reloadKey,
    pollIntervalMs: session.run ? 0 : POLL_MS,
  });
  const { actor, owner } = inspection.data ?? {};
  const stored = `${reloadKey} ${actor?.revision}`;
  const details = useQuery<ObjectDetails>(apiUrl('object', { key, at: route.at }), {
    cacheKey: key,
    // A restart ages without a change of its pod.
    reloadKey: `${stored} ${live.items.get(key)?.health}`,
  });
  const histories = useQuery<ActorHistory[]>(apiUrl('history', { key }), { reloadKey: stored }).data ?? [];
  const history = histories[0] ?? { key, commits: [] };
  const untilMs = route.at ?? Number.POSITIVE_INFINITY;
  const state = route.at === undefined ? actor?.state : stateAt(history, route.at);
  const states = history.commits.filter(({ atMs }) => atMs <= untilMs).map((commit) => commit.state);
  const visited = states.slice(0, states.findLastIndex((one) => stateLabel(one) !== stateLabel(state)) + 1);
  const lines = conversationLines(owner ? [{ key, ...owner }] : [], histories).filter(
    ({ atMs }) => Math.floor(atMs) <= untilMs,
  );
  const hasHandlers = owner && !session.run ? owner.methods !== undefined : details.data?.state !== undefined;
  const calls = useQuery<RecordedCalls>(hasHandlers && !session.run ? apiUrl('calls', { key }) : undefined, {
    reloadKey: stored,
    pollIntervalMs: POLL_MS,
    pollsWhenHidden: true,
  });
  return { key, inspection, details, state, visited, lines, hasHandlers, calls, commits: history.commits };
}
