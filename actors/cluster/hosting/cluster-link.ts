// A service's side of the hosting protocol: sends one operation to any host of the cluster.

import { decodeReply, HEADER } from '../../../messaging/envelope.ts';
import type { World } from '../../../messaging/ports.ts';
import { linear, onCodes, retry } from '../../../messaging/retry.ts';
import { type Subjects, subjectsOf } from '../../../messaging/subjects.ts';
import { decodeParts, encodeParts, type Operation, type Part } from './protocol.ts';

/** A request that is not answered within this time has most likely reached a stalled host. */
export const ATTEMPT_MS = 2_500;
const ATTEMPTS = 4;
const RETRY_MS = 100;

export class ClusterLink {
  readonly world: World;
  readonly subjects: Subjects;
  /** Undefined for an administrator. */
  readonly credential: string | undefined;

  constructor(world: World, cluster: string, credential: string | undefined) {
    this.world = world;
    this.subjects = subjectsOf(cluster);
    this.credential = credential;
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

  /** For an operation that changes nothing. A retry may reach another host. */
  read(operation: Operation, head: object, timeoutMs = ATTEMPT_MS): Promise<Required<Part>[]> {
    const policy = { clock: this.world.clock, delayMs: linear(RETRY_MS), maxAttempts: ATTEMPTS };
    const call = () => this.call(operation, [{ head }], timeoutMs);
    return retry({ ...policy, retryIf: onCodes('UNAVAILABLE', 'TIMEOUT') }, undefined, call);
  }
}
