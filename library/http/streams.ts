// The open streams of one handler. A page's request to join its stream can reach any replica, which authorizes it and
// passes it on over NATS. The address of a stream is the ID of its handler and a secret.
import { decode, encode } from '../../messaging/envelope.ts';
import type { ActorId } from '../../messaging/identity.ts';
import type { Message, Subscription } from '../../messaging/ports.ts';
import { systemRandom } from '../../messaging/system/index.ts';
import { type CarriedResponse, PATCH } from '../../schemas/custom/page-protocol.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { Channels, type Topic } from './channels.ts';
import { EventStream } from './event-stream.ts';
import type { Services } from './parts.ts';
import { type AnyResponse, errorResponse, JsonResponse } from './responses.ts';
import type { Target } from './snapshots.ts';

/** After this, the page opens another stream. */
const JOIN_MS = 5_000;

/** Adds a channel to a stream or, without a topic, ends it. */
interface Change {
  readonly address: string;
  readonly channel: number;
  readonly id: ActorId;
  readonly topic?: Topic;
}

/** With the settings of the handler that has authorized it. */
interface AuthorizedChange extends Change {
  readonly basePath: string;
  readonly streamMs: number;
}

interface SharedStream {
  readonly stream: EventStream;
  readonly takesPatches: boolean | undefined;
}

const joined = (isJoined: boolean) => new JsonResponse({ joined: isJoined }, 202);

export class Streams {
  readonly #services: Services;
  readonly #channels: Channels;
  readonly #random = systemRandom();
  readonly #id = this.#random.token(12);
  readonly #shared = new Map<string, SharedStream>();
  #subscriptions: Subscription[] = [];

  constructor(services: Services) {
    this.#services = services;
    this.#channels = new Channels(services);
  }

  /** With `channel`, the stream is shared. Errors: `TOO_MANY_REQUESTS`, `UNAVAILABLE`. */
  async open(
    request: Request,
    wanted: { target: Target; topic: Topic; channel: number | undefined; isAllowed: () => Promise<boolean> },
  ): Promise<AnyResponse> {
    const { target, topic, channel, isAllowed } = wanted;
    const { clock, records, terminating, closed } = this.#services;
    if (closed.aborted) throw new TroupeError('UNAVAILABLE', 'the app is closed');
    // On the same connection, the client's next attempt would reach this replica again.
    if (terminating.aborted)
      return errorResponse(new TroupeError('UNAVAILABLE', 'the replica is stopping'), {
        connection: 'close',
      });
    const address = channel === undefined ? undefined : `${this.#id}.${this.#random.uuid()}`;
    const end = () => stream.end();
    const onEnd = () => {
      request.signal.removeEventListener('abort', end);
      if (address) this.#unregister(address);
    };
    const stream: EventStream = new EventStream({
      clock,
      address,
      onEnd,
      unread: this.#channels.unread,
      confirm: async () => records().confirm(),
    });
    const takesPatches = request.headers.get('accept')?.includes(PATCH);
    if (address) this.#register(address, { stream, takesPatches });
    request.signal.addEventListener('abort', end);
    await stream.add(channel ?? 0, (outlet) =>
      this.#channels.open(target, topic, outlet, { isAllowed, takesPatches }),
    );
    if (request.signal.aborted) end();
    return stream.response();
  }

  /** Changes a stream of any replica. */
  async change(wanted: Change): Promise<JsonResponse> {
    const { client, settings, counted, logFailure } = this.#services;
    const change = { ...wanted, basePath: settings.basePath, streamMs: settings.limits.streamMs };
    const [holder] = change.address.split('.');
    if (holder === this.#id) return this.#apply(change);
    const { bus, subjects } = client.raw.requester;
    return counted(async () => {
      try {
        const subject = subjects.pageStreams(change.id.plural, holder!);
        const reply = await bus.request(subject, encode(change), { timeoutMs: JOIN_MS });
        const { status, body } = decode(reply.data) as CarriedResponse;
        return new JsonResponse(body as object, status);
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE')) logFailure(error);
        return joined(false);
      }
    });
  }

  async #apply({ address, channel, id, topic, basePath, streamMs }: AuthorizedChange): Promise<JsonResponse> {
    const { settings, terminating, logFailure } = this.#services;
    const { stream, takesPatches } = this.#shared.get(address) ?? {};
    const definition = settings.kinds.find(({ kind }) => kind.plural === id.plural);
    if (!topic) stream?.leave(channel);
    if (!topic || !definition || terminating.aborted || !stream?.accepts(channel)) return joined(false);
    // This handler decides what the channel shows and for how long.
    if (basePath !== settings.basePath || streamMs < settings.limits.streamMs) return joined(false);
    if (topic.type === 'log' && !definition.publicLog) return joined(false);
    try {
      // The request has ended, so for another actor with the ID the page has to make a new one.
      await stream.add(channel, (outlet) =>
        this.#channels.open({ definition, id }, topic, outlet, {
          isAllowed: async () => false,
          takesPatches,
        }),
      );
      return joined(true);
    } catch (error) {
      logFailure(error);
      return errorResponse(error);
    }
  }

  #register(address: string, stream: SharedStream): void {
    const { client, settings, logFailure } = this.#services;
    const { bus, subjects } = client.raw.requester;
    // A credential may use only the subjects of its kinds, so the subject decides the kind.
    const answer = async (plural: string, message: Message) => {
      const change = decode(message.data) as AuthorizedChange;
      const { status, body } = await this.#apply({ ...change, id: { ...change.id, plural } });
      message.respond(encode({ status, body } satisfies CarriedResponse));
    };
    if (this.#shared.size === 0)
      this.#subscriptions = settings.kinds.map(({ kind: { plural } }) =>
        bus.subscribe(
          subjects.pageStreams(plural, this.#id),
          (message) => void answer(plural, message).catch(logFailure),
        ),
      );
    this.#shared.set(address, stream);
  }

  #unregister(address: string): void {
    this.#shared.delete(address);
    if (this.#shared.size === 0) for (const one of this.#subscriptions) one.unsubscribe();
  }
}
