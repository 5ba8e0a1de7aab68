// Orders the requests for pods' credentials on one host. Pods that started together renew together, and their nodes
// repeat a request that takes long. If all requests advanced at once, a slow host would finish none in time.
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import { Semaphore } from '../../../messaging/semaphore.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { NodeSupport, PodCredentialReply } from '../../../schemas/protocols/nats-identity.ts';

const MAX_RUNNING = 16;
const MAX_WAITING = 20_000;
/** Several times the size of a request for a pod with the longest name. */
const MAX_REQUEST_BYTES = 2_048;

export class CredentialQueue {
  private readonly issue: (message: Message) => Promise<PodCredentialReply>;
  private readonly running = new Semaphore(MAX_RUNNING);
  /** The newest copy of each request, which has the most time left. It takes the place of the first. */
  private readonly newest = new Map<string, Message>();

  constructor(issue: (message: Message) => Promise<PodCredentialReply>) {
    this.issue = issue;
  }

  add(message: Message): void {
    this.serve(message).catch((error) => respondError(message, asTroupeError(error)));
  }

  private async serve(message: Message): Promise<void> {
    if (message.data.length > MAX_REQUEST_BYTES)
      throw new TroupeError('TOO_LARGE', `a credential request has at most ${MAX_REQUEST_BYTES} bytes`);
    const { replaces, ...request } = (decode(message.data) ?? {}) as NodeSupport;
    // A repeat differs only in the time for which the previous credential stays valid.
    const id = JSON.stringify([message.subject, request, replaces && [replaces.version]]);
    const isRepeat = this.newest.has(id);
    if (!isRepeat && this.newest.size >= MAX_WAITING)
      throw new TroupeError('UNAVAILABLE', `${MAX_WAITING} pods are waiting for their credentials`);
    this.newest.set(id, message);
    if (isRepeat) return;
    try {
      const reply = await this.running.run(() => this.issue(this.newest.get(id)!));
      this.newest.get(id)!.respond(encode(reply));
    } catch (error) {
      respondError(this.newest.get(id)!, asTroupeError(error));
    } finally {
      this.newest.delete(id);
    }
  }
}
