// A memory network that counts what its processes exchange, apart from heartbeats and leases.
import { memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Clock, World } from '../../../messaging/ports.ts';
import { silentTrace } from '../../../messaging/system/index.ts';

/** `messages` includes each request to the store, and each entry that it sends. */
export type Counts = Record<'messages' | 'bytes' | 'writes', number>;

const OBJECTS = 'troupe_dev';
/** Writes take time, so that concurrent requests queue as they do on a disk. */
const WRITE_MS = 2;

export function meteredNetwork(clock: Clock) {
  const random = seededRandom(1);
  let counts: Counts = { messages: 0, bytes: 0, writes: 0 };
  const count = (data?: Uint8Array) => {
    counts.messages += 1;
    counts.bytes += data?.length ?? 0;
  };
  const network = memoryNetwork({
    clock,
    random,
    faults: {
      onMessage(_from, _to, subject, message) {
        if (!subject.includes('.beat.')) count(message?.data);
        return 'deliver';
      },
      onWrite(_client, bucket) {
        if (bucket !== OBJECTS) return 'ok';
        counts.writes += 1;
        return { delayMs: WRITE_MS };
      },
    },
  });

  async function* countEvents(events: AsyncIterable<any>) {
    for await (const event of events) {
      count(event.entry?.value);
      yield event;
    }
  }

  function countResult(result: any) {
    for (const entry of [result].flat()) count(entry?.value);
    return result;
  }

  const metered: ProxyHandler<any> = {
    get(bucket, name) {
      if (typeof bucket[name] !== 'function') return bucket[name];
      return (...args: unknown[]) => {
        count(args.find((one) => ArrayBuffer.isView(one)) as Uint8Array | undefined);
        const result = bucket[name](...args);
        return result?.[Symbol.asyncIterator] ? countEvents(result) : (result?.then?.(countResult) ?? result);
      };
    },
  };

  function world(name: string): World {
    const store = network.store(name);
    const open = store.bucket.bind(store);
    store.bucket = async (bucket, options) =>
      bucket === OBJECTS ? new Proxy(await open(bucket, options), metered) : open(bucket, options);
    return { clock, random: random.fork(name), trace: silentTrace, bus: network.bus(name), store };
  }

  /** The counts since the last call. */
  function take(): Counts {
    const taken = counts;
    counts = { messages: 0, bytes: 0, writes: 0 };
    return taken;
  }
  return { network, world, take };
}
