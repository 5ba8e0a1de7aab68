// Reduces the NATS traffic of a Deployment's pods to what a trial compares. Pure.
import type { PodTraffic } from '../../../../schemas/protocols/nats-traffic.ts';
import type { PodWork } from '../events.ts';

/** Assumed for a consumer whose acknowledgements have not been timed. */
const UNTIMED_MS = 60_000;

interface Channel {
  readonly key: string;
  /** The subject or stream. Each pod can have a consumer of its own. */
  readonly source: string;
  readonly received: number;
  readonly done: number;
  /** How long a piece of work takes. */
  readonly takesMs: number;
}

function channelsOf({ subscriptions, consumers }: PodTraffic): Channel[] {
  const meanMs = ({ latency, replies }: Pick<PodTraffic, 'latency' | 'replies'>) =>
    latency.sumMs / Math.max(1, replies);
  return [
    ...subscriptions.map((one) => ({
      key: `${one.subject} ${one.queue ?? ''}`,
      source: one.subject,
      received: one.requests,
      done: one.replies,
      takesMs: Math.max(meanMs(one), meanMs(one.recent)),
    })),
    ...consumers
      .filter(({ stream }) => !/^(KV|OBJ)_/.test(stream))
      .map((one) => ({
        source: one.stream,
        key: `${one.stream}.${one.consumer}`,
        received: one.deliveries,
        done: one.acks + one.naks + one.terms,
        takesMs: one.ackMs ?? UNTIMED_MS,
      })),
  ];
}

/** `all` is by the UID of the pod. Undefined stands for a pod that has never used NATS. */
export function workOf(all: ReadonlyMap<string, PodTraffic | undefined>): Record<string, PodWork> {
  const channels = new Map([...all].map(([uid, traffic]) => [uid, traffic ? channelsOf(traffic) : []]));
  // An ordered consumer or a subscription that only listens never ends its work, and owes nothing.
  const answered = new Set([...channels.values()].flat().flatMap(({ key, done }) => (done > 0 ? key : [])));
  const entries = [...all].map(([uid, traffic]): [string, PodWork] => {
    const own = channels.get(uid)!;
    const others = [...channels].flatMap(([other, theirs]) => (other === uid ? [] : theirs));
    const known = new Set(others.flatMap(({ source, received }) => (received > 0 ? source : [])));
    const unproven = own.filter(({ key, source }) => !answered.has(key) && !known.has(source));
    const owed = own.filter(({ key }) => answered.has(key));
    const {
      since = 0,
      messages = 0,
      requests = 0,
      replies = 0,
      errors = 0,
      callerErrors = 0,
    } = traffic ?? {};
    const { deliveries = 0, redeliveries = 0, acks = 0, naks = 0, terms = 0 } = traffic ?? {};
    const work = {
      since,
      isServing: own.length > 0,
      done: replies + acks + naks + terms,
      failed: errors - callerErrors + naks + terms,
      refused: callerErrors,
      first: requests + deliveries - redeliveries,
      open: owed.reduce((sum, { received, done }) => sum + Math.max(0, received - done), 0),
      unproven: unproven.reduce((sum, { received }) => sum + received, 0),
      heard: messages - requests,
      takesMs: Math.round(Math.max(0, ...owed.map(({ done, takesMs }) => (done > 0 ? takesMs : 0)))),
    };
    return [uid, work];
  });
  return Object.fromEntries(entries);
}
