// Sends the later pages of a list to the replica that served the first one. Only that replica has followed the kind
// since the snapshot, and the store keeps just 64 versions of a busy actor. If it is gone, any replica tries the store.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import type { Message, Subscription, Timer } from '../../../messaging/ports.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import type { VerbHost } from '../definition/definition.ts';
import { parseContinueToken, SNAPSHOT_MS } from './paging.ts';
import type { ApiReply } from './reads.ts';
import type { AddressedRequest } from './requests.ts';

const MAX_ROUTES = 256;
/** Longer than a page takes, and shorter than a client waits. */
const FORWARD_MS = 4_000;

export class PageRoutes {
  private readonly host: VerbHost;
  private readonly accept: (message: Message) => void;
  /** By subject, the least recently used first. */
  private readonly routes = new Map<string, { readonly subscription: Subscription; readonly timer: Timer }>();
  private readonly running = new Map<string, Promise<ApiReply>>();
  private isClosed = false;

  constructor(host: VerbHost, accept: (message: Message) => void) {
    this.host = host;
    this.accept = accept;
  }

  /** A client sends a slow request again, and its copies share one reply. */
  serve({ kind, message, options }: AddressedRequest, read: () => Promise<ApiReply>): Promise<ApiReply> {
    const { running } = this;
    const { subject, headers } = message;
    const revision =
      this.host.view.isSelective && parseContinueToken(options.continue, kind.plural)?.revision;
    const start = () =>
      revision ? this.forward(message, revision).then((reply) => reply ?? read()) : read();
    if (!headers[HEADER.id]) return start();
    const key = JSON.stringify([headers[HEADER.id], subject, options, headers[HEADER.batch]]);
    if (!running.has(key))
      running.set(
        key,
        start().finally(() => running.delete(key)),
      );
    return running.get(key)!;
  }

  /** Undefined if this replica must serve the page. */
  private async forward(message: Message, revision: number): Promise<ApiReply | undefined> {
    const subject = this.subjectOf(message, revision);
    if (this.routes.has(subject)) return undefined;
    const options = { headers: message.headers, timeoutMs: FORWARD_MS };
    const reply = await this.host.world.bus.request(subject, message.data, options).catch(() => undefined);
    return reply && { value: undefined, data: reply.data, headers: reply.headers };
  }

  /** Call it before the reply to a page that is not the last. */
  claim(message: Message, revision: number): void {
    if (this.isClosed || !this.host.view.isSelective) return;
    const { bus, clock } = this.host.world;
    const [subject, original] = [this.subjectOf(message, revision), message.subject];
    const receive = (given: Message) => {
      const { data, headers, reply } = given;
      this.accept({
        subject: original,
        data,
        headers,
        reply,
        respond: (...answer) => given.respond(...answer),
      });
    };
    const known = this.routes.get(subject);
    known?.timer.cancel();
    this.routes.delete(subject);
    this.routes.set(subject, {
      subscription: known?.subscription ?? bus.subscribe(subject, receive, { queue: 'pages' }),
      timer: backgroundOf(clock).after(SNAPSHOT_MS, () => this.release(subject)),
    });
    if (this.routes.size > MAX_ROUTES) this.release(this.routes.keys().next().value!);
  }

  close(): void {
    this.isClosed = true;
    for (const subject of this.routes.keys()) this.release(subject);
  }

  private release(subject: string): void {
    const { subscription, timer } = this.routes.get(subject)!;
    subscription.unsubscribe();
    timer.cancel();
    this.routes.delete(subject);
  }

  private subjectOf({ subject }: Message, revision: number): string {
    return this.host.subjects.pages(sha256(`${subject} ${revision}`).slice(0, 16));
  }
}
