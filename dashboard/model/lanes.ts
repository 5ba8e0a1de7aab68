// The types of timeline lanes, and the bars that show an actor's states.
import type { ActorHistory } from './protocol.ts';
import { stateLabel, toneOfState } from './states.ts';

export type Tone = 'good' | 'bad' | 'warn' | 'idle' | 'fault' | 'action';

export interface Lane {
  readonly label: string;
  readonly detail?: string;
  readonly href?: string;
  readonly bars: readonly {
    readonly startMs: number;
    readonly endMs: number;
    readonly label: string;
    readonly tone: Tone;
  }[];
}

export interface LaneGroup {
  readonly title: string;
  readonly lanes: readonly Lane[];
}

export interface Period {
  readonly startMs: number;
  readonly endMs: number;
}

/** Returns one bar for each interval spent in a state, clipped to the period and relative to its start. */
export function stateBars({ commits }: ActorHistory, { startMs, endMs }: Period): Lane['bars'] {
  const entered = commits.filter(
    ({ state }, index) => index === 0 || stateLabel(state) !== stateLabel(commits[index - 1]!.state),
  );
  return entered.flatMap(({ atMs, state }, index) => {
    const untilMs = Math.min(entered[index + 1]?.atMs ?? endMs, endMs);
    if (state === undefined || untilMs < startMs || atMs > endMs) return [];
    const span = { startMs: Math.max(atMs, startMs) - startMs, endMs: untilMs - startMs };
    return [{ ...span, label: stateLabel(state), tone: toneOfState(state) }];
  });
}

/** Undefined if the actor did not exist then, or its history starts later. */
export function stateAt({ commits }: ActorHistory, atMs: number): unknown {
  return commits.findLast((commit) => commit.atMs <= atMs)?.state;
}
