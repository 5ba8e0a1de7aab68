// A watch that loses its consumer while the store is slow, and whose reader checks the store after each interruption.
import { decode } from '../../../messaging/envelope.ts';
import { ManualClock, seededRandom } from '../../../messaging/memory/index.ts';
import { NANOS_PER_MS } from '../../../messaging/nats/pull-consumer.ts';
import { StoreLatency } from '../../../messaging/nats/store-latency.ts';
import { watchStream } from '../../../messaging/nats/watch.ts';

const ENTRIES = 1_000;
/** The object bucket makes two checks of up to seven round trips when two of its watches are interrupted. */
const CHECK_ROUND_TRIPS = 14;

interface ConsumerConfig {
  readonly opt_start_seq: number;
  readonly inactive_threshold: number;
}

/** A stream of {@link ENTRIES} on a server that loses the first consumer, and deletes those that are inactive. */
function slowStream(clock: ManualClock, roundTripMs: number) {
  const latency = new StoreLatency(clock);
  latency.observe('$KV.b.k', roundTripMs);
  const consumers: (ConsumerConfig & { activeAt: number; delivered: number })[] = [];
  let deliver = (_error: null, _message: object) => {};
  const publish = (subject: string, request: Uint8Array) => {
    const consumer = consumers.at(-1)!;
    const isDeleted = (clock.monotonic() - consumer.activeAt) * NANOS_PER_MS > consumer.inactive_threshold;
    if (!subject.includes('.MSG.NEXT.') || consumers.length === 1 || isDeleted) return;
    consumer.activeAt = clock.monotonic();
    for (let left = (decode(request) as { batch: number }).batch; left > 0; left -= 1) {
      const revision = consumer.opt_start_seq + consumer.delivered;
      if (revision > ENTRIES) return;
      consumer.delivered += 1;
      const reply = `$JS.ACK.KV_b.c.1.${revision}.${consumer.delivered}.0.${ENTRIES - revision}`;
      clock.after(roundTripMs, () => deliver(null, { subject: '$KV.b.k', data: new Uint8Array(1), reply }));
    }
  };
  const ignore = () => () => {};
  const link = {
    clock,
    random: seededRandom(1),
    status: 'connected',
    isClustered: true,
    storeAllowanceMs: latency.allowanceMs,
    subscriptionErrors: { throwIfRecent: ignore },
    whenConnected: async () => true,
    newInbox: String,
    route: String,
    onDenied: ignore,
    onStatus: ignore,
    connection: { publish },
    subscribe(_inbox: string, { callback }: { callback: typeof deliver }) {
      deliver = callback;
      return { unsubscribe: ignore };
    },
  };
  const api = {
    consumerReplicas: new Map(),
    removeConsumer: async () => {},
    async call(_verb: string, { config }: { config: ConsumerConfig }) {
      consumers.push({ ...config, activeAt: clock.monotonic(), delivered: 0 });
      await clock.sleep(roundTripMs);
      return { num_pending: ENTRIES + 1 - config.opt_start_seq };
    },
  };
  const ensureStream = async () => ({ created: '', config: {}, state: { first_seq: 1, last_seq: ENTRIES } });
  return { consumers, input: { link, api, ensureStream, stream: 'KV_b', prefix: '$KV.b.' } };
}

test.each([1, 250, 2_000, 5_000])(
  'one new consumer catches up at a round trip of %i ms',
  async (roundTripMs) => {
    const clock = new ManualClock();
    const { consumers, input } = slowStream(clock, roundTripMs);
    let checked: Promise<void> | undefined;
    const onInterrupted = () => {
      checked = clock.sleep(CHECK_ROUND_TRIPS * roundTripMs);
    };
    let entries = 0;
    const read = async () => {
      for await (const event of watchStream({
        ...input,
        options: { fromRevision: 1, onInterrupted },
      } as never)) {
        if (event.type === 'current') return;
        entries += 1;
        await checked;
      }
    };
    await clock.until(read());
    expect({ entries, consumers: consumers.length }).toEqual({ entries: ENTRIES, consumers: 2 });
  },
);
