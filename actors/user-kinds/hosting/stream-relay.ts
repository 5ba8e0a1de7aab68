// Consumes streams for a service with a limited credential. A host makes each JetStream request, and only for the
// streams of the grant and the consumers of the service's own kinds.

import { checkPattern } from '../../../messaging/checks.ts';
import { encode } from '../../../messaging/envelope.ts';
import type {
  ConsumerPosition,
  ConsumerRef,
  Consumers,
  Delivery,
  FetchOptions,
  ListedConsumer,
  StoredMessage,
} from '../../../messaging/jetstream.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { missingPermission } from '../../access/service-grant.ts';
import { consumerPrefixOf } from '../../machines/index.ts';
import type { Host } from '../../resources/index.ts';
import type { Caller } from './caller.ts';
import { ATTEMPT_MS, type ClusterLink } from './cluster-link.ts';
import { batchBytes, type Part, POLL_MS } from './protocol.ts';

/** Room in a reply for its framing. */
const MARGIN_BYTES = 1_024;
const MAX_COUNT = 256;

interface StreamRequest extends Partial<FetchOptions> {
  readonly method: keyof Consumers;
  readonly stream: string;
  /** For `open` and `list`, the prefix of the name. */
  readonly consumer?: string;
  readonly subject?: string;
  readonly sequence?: number;
  readonly receipts?: readonly string[];
}

/** The service's side. */
export function relayedConsumers(link: ClusterLink): Consumers {
  const read = (request: StreamRequest) => link.read('stream', request);
  const call = (head: StreamRequest) => link.call('stream', [{ head }], ATTEMPT_MS + POLL_MS);
  const messageOf = ({ head, data }: Part) => ({ ...(head as Delivery), data: data! });
  return {
    open: async ({ stream, subject, prefix: consumer }) =>
      (await read({ method: 'open', stream, subject, consumer }))[0]!.head as ConsumerRef,
    async list(stream, consumer) {
      const parts = await read({ method: 'list', stream, consumer }).catch((error: unknown) => {
        // COMPAT(0.11.0): its hosts do not know the request.
        if (hasCode(error, 'BAD_REQUEST')) return [];
        throw error;
      });
      return parts.map(({ head }) => head as ListedConsumer);
    },
    position: async (ref) => (await read({ method: 'position', ...ref }))[0]!.head as ConsumerPosition,
    fetch: async (ref, options) => (await call({ method: 'fetch', ...ref, ...options })).map(messageOf),
    ack: async (ref, receipts) => void (await call({ method: 'ack', ...ref, receipts })),
    read: async (stream, subject, sequence) =>
      (await read({ method: 'read', stream, subject, sequence })).map(messageOf)[0],
  };
}

/** The host's side. Errors: `FORBIDDEN`, `BAD_REQUEST`, and those of the port. */
export async function relayStreamRequest(
  { world, cluster }: Host,
  { grant }: Caller,
  { head }: Part,
  signal: AbortSignal,
): Promise<Part[]> {
  const {
    method,
    stream,
    consumer = '',
    subject = '',
    sequence,
    receipts,
    ...limits
  } = head as StreamRequest;
  const jetStream = jetStreamOf(world.store);
  const { maxPayloadBytes } = world.bus;
  if (!grant.streams.includes(stream)) throw missingPermission(grant, 'streams', stream);
  if (method === 'read' || method === 'open') checkPattern(subject);
  if (method === 'read') {
    const message = await jetStream.read(stream, subject, Number(sequence));
    return partsOf(message ? [message] : [], maxPayloadBytes);
  }
  const isOwn = (kind: string) => consumer.startsWith(consumerPrefixOf(cluster, storagePlural(kind)));
  if (typeof consumer !== 'string' || !/^[\w-]+$/.test(consumer) || !grant.kinds.some(isOwn))
    throw new TroupeError('FORBIDDEN', 'this credential may only use the consumers of its own kinds');
  const ref = { stream, consumer };
  switch (method) {
    case 'open':
      return [{ head: await jetStream.open({ stream, subject, prefix: consumer }) }];
    case 'list':
      return (await jetStream.list(stream, consumer)).map((listed) => ({ head: listed }));
    case 'position':
      return [{ head: await jetStream.position(ref) }];
    case 'ack':
      await jetStream.ack(ref, [receipts].flat().map(String));
      return [];
    case 'fetch': {
      const within = (given: number | undefined, max: number) =>
        Math.floor(Math.min(Math.max(Number(given) || 1, 1), max));
      const options = {
        count: within(limits.count, MAX_COUNT),
        bytes: within(limits.bytes, batchBytes(maxPayloadBytes) / 2),
        waitMs: within(limits.waitMs, POLL_MS),
      };
      return partsOf(await jetStream.fetch(ref, options, signal), maxPayloadBytes);
    }
    default:
      throw new TroupeError('BAD_REQUEST', `unknown stream request "${method}"`);
  }
}

/** A message near the payload limit does not fit in a reply with its metadata. */
function partsOf(messages: readonly StoredMessage[], maxPayloadBytes: number): Part[] {
  return messages.map(({ data, ...head }) =>
    data.length + encode(head).length + MARGIN_BYTES <= maxPayloadBytes
      ? { head, data }
      : { head: { ...head, headers: {}, isTruncated: true } },
  );
}
