// A service's side of the hosting protocol: sends one operation to any host of the cluster.

import { hedgedRequest } from '../../../client/hedged-request.ts';
import { CLIENT_LIMITS } from '../../../client/limits.ts';
import { decodeReply, HEADER } from '../../../messaging/envelope.ts';
import type { World } from '../../../messaging/ports.ts';
import { linear, onCodes, retry } from '../../../messaging/retry.ts';
import { RetryBudget } from '../../../messaging/retry-budget.ts';
import { type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { decodeParts, encodeParts, type Operation, type Part } from './protocol.ts';

/** A request that is not answered within this time has most likely reached a stalled host. */
export const ATTEMPT_MS = 2_500;
const COPY_MS = CLIENT_LIMITS.writeHedgeMs;
const ATTEMPTS = 4;
const RETRY_MS = 100;

export class ClusterLink {
  readonly world: World;
  readonly subjects: Subjects;
  /** Undefined for an administrator. */
  readonly credential: string | undefined;
  private readonly copies: RetryBudget;

  constructor(world: World, cluster: string, credential: string | undefined) {
    this.world = world;
    this.subjects = subjectsOf(cluster);
    this.credential = credential;
    this.copies = new RetryBudget(world.clock);
  }

  /** Sends the request once. Errors: those of the bus and of the host's handler. */
  async call(
    operation: Operation,
    parts: readonly Part[],
    timeoutMs = ATTEMPT_MS,
  ): Promise<Required<Part>[]> {
    const subject = this.subjects.hosting(this.credential, operation);
    const reply = await this.world.bus.request(subject, encodeParts(parts), { timeoutMs });
    if (reply.headers[HEADER.serviceErrorCode]) decodeReply(reply);
    return decodeParts(reply.data);
  }

  /**
   * For an operation that can succeed only once, or changes nothing. If there is no reply, a copy is sent beside it.
   * An error of one copy is reported only if the other has certainly had no effect either.
   */
  callWithCopy(operation: Operation, parts: readonly Part[]): Promise<Required<Part>[]> {
    return new Promise((resolve, reject) => {
      let unknownOutcome: unknown;
      let sent = 0;
      const send = (timeoutMs: number) => {
        const isCopy = sent++ > 0;
        return this.call(operation, parts, timeoutMs).catch((cause: unknown) => {
          if (hasCode(cause, 'TIMEOUT', 'UNSURE')) unknownOutcome = cause;
          // The first has most likely been stored, and a read shows that sooner than its timeout.
          if (isCopy && hasCode(cause, 'STALE_REVISION'))
            reject(new TroupeError('TIMEOUT', `no response within ${COPY_MS} ms`, { cause }));
          throw cause;
        });
      };
      const mayCopy = () => this.copies.take();
      const timing = { clock: this.world.clock, timeoutMs: ATTEMPT_MS, hedgeMs: COPY_MS, mayCopy };
      hedgedRequest(send, timing).then(resolve, (error: unknown) => reject(unknownOutcome ?? error));
    });
  }

  /** For an operation that changes nothing. A retry may reach another host. */
  read(operation: Operation, head: object, timeoutMs?: number): Promise<Required<Part>[]> {
    const policy = { clock: this.world.clock, delayMs: linear(RETRY_MS), maxAttempts: ATTEMPTS };
    // An operation with a timeout of its own is too costly for a copy.
    const call = () =>
      timeoutMs ? this.call(operation, [{ head }], timeoutMs) : this.callWithCopy(operation, [{ head }]);
    return retry({ ...policy, retryIf: onCodes('UNAVAILABLE', 'TIMEOUT') }, undefined, call);
  }
}
