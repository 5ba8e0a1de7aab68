// A host's membership in the queue groups of one micro service. Its connection may use only that service's subjects.
// When the credential is half expired or the subjects change, a new connection joins before the previous one leaves.
import type { ApplicationLink, TakenRequest } from '../../../../messaging/application-account.ts';
import { asTroupeError, errorHeaders } from '../../../../messaging/envelope.ts';
import { isImportedReply, isInbox } from '../../../../messaging/inboxes.ts';
import type { Bus, Subscription, World } from '../../../../messaging/ports.ts';
import { grantFrom } from '../../../../schemas/access/nats-grant.ts';
import {
  type MicroService,
  type QueueSubject,
  statsSubject,
} from '../../../../schemas/autoscaler/micro-service.ts';
import type { TroupeError } from '../../../../schemas/errors.ts';
import { sameJson } from '../../../../schemas/json.ts';

const LIFETIME_MS = 3_600_000;
const DRAIN_MS = 1_000;
/** By default, the server accepts the reply to a request of another account for this long. */
const IMPORT_REPLY_MS = 120_000;

interface Member {
  readonly link: ApplicationLink;
  readonly service: MicroService;
  readonly renewAt: number;
  readonly subscriptions: Map<QueueSubject, Subscription>;
  isLeaving: boolean;
  /** Until this monotonic time, replies to requests of other accounts can pass the connection. */
  repliesUntil: number;
}

export interface MembershipOptions {
  readonly world: World;
  /** The name of the connection. */
  readonly name: string;
  readonly isWanted: (subject: QueueSubject) => boolean;
  readonly onRequest: (request: TakenRequest, taken: QueueSubject) => void;
}

export class Membership {
  private readonly options: MembershipOptions;
  /** The newest is first. */
  private members: Member[] = [];
  private opening: Promise<void> | undefined;
  private readonly closed = new AbortController();

  constructor(options: MembershipOptions) {
    this.options = options;
  }

  /** Undefined unless it is connected. */
  get bus(): Bus | undefined {
    const bus = this.members[0]?.link.bus;
    return bus?.status === 'connected' ? bus : undefined;
  }

  get hasJoined(): boolean {
    return this.members.some(({ subscriptions }) => subscriptions.size > 0);
  }

  isConnectedFor(service: MicroService): boolean {
    return this.bus !== undefined && sameJson(this.members[0]!.service, service);
  }

  /** Opens a connection, unless the current one is good or another is being opened. */
  async connect(service: MicroService): Promise<void> {
    if (this.isConnectedFor(service) && this.options.world.clock.now() < this.members[0]!.renewAt) return;
    this.opening ??= this.open(service).finally(() => {
      this.opening = undefined;
    });
    await this.opening;
  }

  /** Subscribes to the wanted subjects, and drains the others. */
  update(): void {
    const { isWanted, onRequest } = this.options;
    for (const { link, service, subscriptions, isLeaving } of this.members)
      for (const one of service.subjects) {
        const subscription = subscriptions.get(one);
        if (!isWanted(one)) {
          void subscription?.drain();
          subscriptions.delete(one);
        } else if (!subscription && !isLeaving && link.bus.status !== 'closed') {
          const receive = (request: TakenRequest) => onRequest(request, one);
          subscriptions.set(one, link.take(one, receive));
        }
      }
  }

  republish(request: TakenRequest): void {
    const member = this.members[0]!;
    member.link.republish(request);
    if (isImportedReply(request.reply))
      member.repliesUntil = this.options.world.clock.monotonic() + IMPORT_REPLY_MS;
  }

  /** Like a micro service's own errors, the reply has only headers. */
  refuse({ reply }: TakenRequest, error: TroupeError): void {
    try {
      if (reply && isInbox(reply))
        this.members[0]?.link.bus.publish(reply, new Uint8Array(), errorHeaders(error));
    } catch (failure) {
      this.options.world.trace.log('warn', 'failed to reply to a request', { error: String(failure) });
    }
  }

  close(): void {
    this.closed.abort();
    for (const member of this.members) void this.leave(member);
  }

  private async open(service: MicroService): Promise<void> {
    const { world, name } = this.options;
    const subscribe = service.subjects.map(({ subject }) => subject);
    const parts: Record<string, string[]> = { subscribe, publish: [...subscribe, statsSubject(service)] };
    const grant = grantFrom((part) => parts[part] ?? [], '');
    const renewAt = world.clock.now() + LIFETIME_MS / 2;
    const link = await world.connectApplication!({ name, grant, lifetimeMs: LIFETIME_MS });
    if (this.closed.signal.aborted) return link.bus.close();
    const member = { link, service, renewAt, subscriptions: new Map(), isLeaving: false, repliesUntil: 0 };
    const previous = this.members;
    this.members = [member, ...previous];
    this.update();
    try {
      await link.bus.flush();
    } catch (error) {
      await this.leave(member);
      throw asTroupeError(error);
    }
    for (const one of previous) void this.leave(one);
  }

  private async leave(member: Member): Promise<void> {
    if (member.isLeaving) return;
    member.isLeaving = true;
    const done = new AbortController();
    const drained = Promise.all([...member.subscriptions.values()].map((one) => one.drain()));
    member.subscriptions.clear();
    await Promise.race([drained, this.options.world.clock.sleep(DRAIN_MS, done.signal)]);
    done.abort();
    this.members = this.members.filter((one) => one !== member);
    const { clock } = this.options.world;
    const leftMs = member.repliesUntil - clock.monotonic();
    if (leftMs > 0) await clock.sleep(leftMs, this.closed.signal);
    await member.link.bus.close();
  }
}
