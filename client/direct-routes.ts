// Sends an event or a wait straight to the mailbox of a user's actor, which saves the hop through a host. A host offers
// that route in a reply, and only if it would do nothing but forward the kind's events for this client. Only the first
// copy of a request is sent this way, so retries and their errors are those of the API.

import { decode, encode, HEADER } from '../messaging/envelope.ts';
import { type ActorId, shardOf } from '../messaging/identity.ts';
import type { Bus, Clock, Message } from '../messaging/ports.ts';
import { ownersIn, withAddress } from '../messaging/replica-address.ts';
import { HOLD_MS, WAIT, type WaitRequest } from '../messaging/state-wait.ts';
import type { Subjects } from '../messaging/subjects.ts';
import { RESERVED_EVENT, shardsInRoute } from '../messaging/user-event.ts';
import { asciiJson } from '../messaging/user-header.ts';
import { hasCode, type Status, TroupeError } from '../schemas/errors.ts';
import { isTooDeep } from '../schemas/json.ts';

/** After this time the client asks a host again, so that it notices when the route is no longer offered. */
const ROUTE_MS = 10_000;
/** Larger events go through a host, which checks their size. */
const MAX_EVENT_BYTES = 64 * 1024;
/** An owner that has crashed delays a wait by at most this time. */
const WAIT_TIMEOUT_MS = HOLD_MS + 1_000;
const ROUTED_OPTIONS: ReadonlySet<string> = new Set(['requestId', 'isIdGenerated', 'caller', 'credentials']);

export type RequestBus = Pick<Bus, 'request'>;

interface Route {
  readonly shards: number;
  readonly untilMs: number;
  /** By shard, the address of its owner. Undefined if the owners subscribe to each shard. */
  readonly owners: readonly (string | undefined)[] | undefined;
}

interface DirectEvent {
  readonly verb: string;
  readonly id: ActorId;
  readonly body?: unknown;
  readonly options?: object;
  readonly isMinimal?: boolean;
}

/** False for an event that a host might refuse. */
export function isRoutable({ verb, body: event, options }: DirectEvent, data: Uint8Array): boolean {
  for (const [name, value] of Object.entries(options ?? {})) {
    const isState = name === 'until' && verb === 'ask' && typeof value === 'string' && value !== '';
    if (!isState && !ROUTED_OPTIONS.has(name) && value !== undefined) return false;
  }
  const { type } = (event ?? {}) as { type?: unknown };
  const isNamed = typeof type === 'string' && !RESERVED_EVENT.test(type);
  return isNamed && data.length <= MAX_EVENT_BYTES && !isTooDeep(event);
}

export class DirectRoutes {
  readonly #bus: Bus;
  readonly #clock: Clock;
  readonly #subjects: Subjects;
  readonly #byPlural = new Map<string, Route>();
  /** NATS has denied this connection a mailbox subject. */
  #isDenied = false;

  constructor(bus: Bus, clock: Clock, subjects: Subjects) {
    this.#bus = bus;
    this.#clock = clock;
    this.#subjects = subjects;
  }

  /** Takes the place of the bus for the first copy of an event's API request. */
  busFor({ verb, id, isMinimal, options: asked }: DirectEvent, confirms = false): RequestBus {
    const { until, caller, credentials, isIdGenerated } = (asked ?? {}) as Record<string, unknown>;
    const options = (caller ? asciiJson : JSON.stringify)({
      until,
      caller,
      credentials,
      isIdGenerated,
      mustHandle: verb === 'ask',
      wants: isMinimal ? 'nothing' : undefined,
      confirms: confirms || undefined,
    });
    return this.#routed(id, (mailbox, data, given) => {
      const headers = Object.assign({}, given.headers, { [HEADER.from]: 'api', [HEADER.options]: options });
      return this.#bus.request(mailbox, data, { ...given, headers });
    });
  }

  /** The same for the first `wait` of a ticket. */
  busForWait(id: ActorId, wait: WaitRequest): RequestBus {
    const data = encode({ type: WAIT, wait });
    if (data.length > MAX_EVENT_BYTES || isTooDeep({ wait })) return this.#bus;
    return this.#routed(id, (mailbox, _body, given) => {
      const timeoutMs = Math.min(given.timeoutMs, WAIT_TIMEOUT_MS);
      const headers = Object.assign({}, given.headers, {
        [HEADER.from]: 'client',
        [HEADER.timeout]: `${timeoutMs}`,
      });
      return this.#bus.request(mailbox, data, { timeoutMs, headers });
    });
  }

  /** `send` gets the API request with the mailbox as its subject. */
  #routed(id: ActorId, send: Bus['request']): RequestBus {
    const viaHost: Bus['request'] = async (...request) =>
      this.#learn(id.plural, await this.#bus.request(...request));
    const route = this.#byPlural.get(id.plural);
    if (!route || route.untilMs < this.#clock.monotonic() || this.#isDenied) return { request: viaHost };
    const mailbox = this.#mailboxOf(id, route);
    if (!mailbox) return { request: viaHost };
    return {
      request: async (subject, data, given) => {
        try {
          return checkNotMoved(await send(mailbox, data, given));
        } catch (error) {
          this.#byPlural.delete(id.plural);
          this.#isDenied ||= hasCode(error, 'FORBIDDEN');
          if (!hasCode(error, 'UNAVAILABLE', 'FORBIDDEN')) throw error;
          return viaHost(subject, data, given);
        }
      },
    };
  }

  /** Undefined if the shard had no owner when the route was offered. */
  #mailboxOf(id: ActorId, { shards, owners }: Route): string | undefined {
    const shard = shardOf(id, shards);
    const mailbox = this.#subjects.hosted(id.plural).mailbox(shard, id);
    return owners ? owners[shard] && withAddress(mailbox, owners[shard]) : mailbox;
  }

  #learn(plural: string, reply: Message): Message {
    const shards = shardsInRoute(reply.headers[HEADER.route]);
    if (!shards || this.#isDenied) return reply;
    const header = reply.headers[HEADER.owners];
    const owners = header ? ownersIn(header) : undefined;
    this.#byPlural.set(plural, { shards, owners, untilMs: this.#clock.monotonic() + ROUTE_MS });
    return reply;
  }
}

/** A former owner can still be subscribed, so its reply does not prove that the new owner missed the event. */
function checkNotMoved(reply: Message): Message {
  if (reply.headers[HEADER.serviceErrorCode] !== '503') return reply;
  const status = decode(reply.data) as Status | undefined;
  if (status?.details?.moved) throw new TroupeError('TIMEOUT', status.message ?? 'the actor has moved');
  return reply;
}
