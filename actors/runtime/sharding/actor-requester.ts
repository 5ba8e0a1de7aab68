// Chooses the path of a request to an actor. Requests normally use the bus, even for an actor on this host, so that
// nothing works only locally. Two cases are delivered directly to a local mailbox:
//
// - A request from the NATS API, which has already crossed the bus (docs/decisions/0073-local-calls.md).
// - A request between two actors whose shards are both being handed over. No host is subscribed to their mailboxes
//   then, and the in-flight work of one actor may need the other in order to finish.
import { decode, encode } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { busyError, TroupeError } from '../../../schemas/errors.ts';
import type { ActivationHost } from '../activation/activation-host.ts';
import type { Catalog } from '../activation/catalog.ts';
import { type ActorEvent, type ActorReply, originOf } from '../message.ts';
import { type ActorResponse, MIN_ATTEMPT_MS, type Router, type Sender } from './router.ts';

/** The parts of the host that this class uses. */
export interface ActorRequesterHost extends ActivationHost {
  readonly router: Router;
  readonly catalog: Catalog;
  /** True while new work may start for the actor on this host. */
  accepts(id: ActorId): boolean;
}

export class ActorRequester {
  private readonly host: ActorRequesterHost;

  constructor(host: ActorRequesterHost) {
    this.host = host;
  }

  /**
   * Sends an API request, with `requestTimeoutMs` as the default timeout. `onDone` runs before any other consequence
   * of the commit. A rejection is thrown.
   */
  async ask(
    id: ActorId,
    event: ActorEvent,
    sender: Sender,
    onDone: (done: ActorResponse) => void,
  ): Promise<void> {
    const pause = this.host.untilResumed(id);
    if (pause) return this.ask(id, event, await this.waitFor(pause, sender), onDone);
    if (this.host.accepts(id)) await this.askLocal(id, event, sender, onDone);
    else onDone(await this.host.router.ask(id, event, sender));
  }

  /** A request waits for a pause outside the mailbox, so that it can be refused in time. Errors: `UNAVAILABLE`. */
  private async waitFor(pause: Promise<void>, sender: Sender): Promise<Sender> {
    const { world, limits } = this.host;
    const untilMs = world.clock.monotonic() + (sender.withinMs ?? limits.requestTimeoutMs);
    const leftMs = () => untilMs - world.clock.monotonic();
    const resumed = new AbortController();
    void pause.then(() => resumed.abort());
    await world.clock.sleep(leftMs() - MIN_ATTEMPT_MS, resumed.signal);
    if (resumed.signal.aborted) return { ...sender, withinMs: leftMs() };
    throw new TroupeError('UNAVAILABLE', 'the host is confirming its leases: retry the request');
  }

  /** Sends a request from an actor of this host. */
  async askFromActor(from: ActorId, to: ActorId, event: ActorEvent, sender: Sender): Promise<unknown> {
    if (!this.isHandingOver(from) || !this.isHandingOver(to)) {
      return (await this.host.router.ask(to, event, sender)).value;
    }
    let value: unknown;
    await this.askLocal(to, serializedCopy(event), sender, (done) => {
      value = serializedCopy(done.value);
    });
    return value;
  }

  private isHandingOver(id: ActorId): boolean {
    return this.host.hasLease(id) && !this.host.accepts(id);
  }

  private async askLocal(
    id: ActorId,
    event: ActorEvent,
    sender: Sender,
    onDone: (done: ActorResponse) => void,
  ): Promise<void> {
    const { world, limits, router } = this.host;
    const message = Object.assign({}, sender, { id: sender.id ?? this.host.nextId() });
    const untilMs = world.clock.monotonic() + (sender.withinMs ?? limits.requestTimeoutMs);
    const failed = await new Promise<TroupeError | undefined>((resolve) => {
      const answer = (given: ActorReply) => {
        if (given.ok) onDone({ value: given.value, headers: given.headers ?? {} });
        resolve(given.ok ? undefined : given.error);
      };
      this.host.catalog
        .activate(id)
        .deliver({ origin: originOf(message), event, ...message, untilMs, answer });
    });
    const withinMs = untilMs - world.clock.monotonic();
    if (failed?.code === 'UNAVAILABLE' && withinMs >= MIN_ATTEMPT_MS) {
      return onDone(await router.ask(id, event, { ...message, withinMs }));
    }
    // No other host has received this copy, so it is certainly not applied.
    if (failed?.details.expired) throw busyError(failed.message, { expired: true });
    if (failed) throw failed;
  }
}

/** Copies a value by serializing it, as the bus would. */
function serializedCopy<T>(value: T): T {
  return decode(encode(value)) as T;
}
