// Keeps the events that one client sends to one actor in order, without waiting for each reply. An event that is sent
// while others are in flight is pipelined: its stamp names its predecessor, and the actor applies it only when the
// predecessor's outcome is stored (actors/runtime/ledger/parked-requests.ts).

import type { Session } from '../messaging/session.ts';
import { CLIENT_LIMITS } from './limits.ts';

/** One event's place in the order. */
export interface Turn {
  /** True if the actor must store the outcome even of a refusal, because the next event may wait for it. */
  readonly isPipelined: boolean;
  /** The event's number in the session, once it is sent. */
  sequence?: number;
  /** The number of the closest earlier event that is still in flight. */
  predecessor(): number | undefined;
}

interface Line {
  readonly inFlight: Turn[];
  readonly waiting: (() => void)[];
}

const linesBySession = new WeakMap<Session, Map<string, Line>>();

/** With `mustPipeline`, the event does not go alone even if it is the first of its line. */
export function inSendOrder<T>(
  session: Session,
  key: string,
  send: (turn: Turn) => Promise<T>,
  mustPipeline = false,
): Promise<T> {
  const lines = linesBySession.get(session) ?? new Map<string, Line>();
  linesBySession.set(session, lines);
  const isPipelined = mustPipeline || lines.has(key);
  const line = lines.get(key) ?? { inFlight: [], waiting: [] };
  lines.set(key, line);
  const { inFlight, waiting } = line;
  const turn: Turn = { isPipelined, predecessor: () => inFlight[inFlight.indexOf(turn) - 1]?.sequence };
  const finish = () => {
    inFlight.splice(inFlight.indexOf(turn), 1);
    startWaiting(line);
    if (inFlight.length === 0) lines.delete(key);
  };
  return new Promise((resolve) => {
    waiting.push(() => {
      inFlight.push(turn);
      resolve(send(turn).finally(finish));
    });
    startWaiting(line);
  });
}

/** The first event of a line goes alone, since its outcome is not stored if it changes nothing. */
function startWaiting({ inFlight, waiting }: Line): void {
  while (inFlight.length < CLIENT_LIMITS.pipelinedEvents && inFlight[0]?.isPipelined !== false) {
    const start = waiting.shift();
    if (!start) return;
    start();
  }
}
