// Decides when a host starts a request of its NATS API. A request is rejected here before any of its work, so the 429
// means that it was not applied. Gateways queue their own clients, and administrators and nodes are exempt, so only the
// requests of limited NATS credentials take seats. All but nodes and the host's own gateway wait for CPU time.
import { HEADER } from '../../../messaging/envelope.ts';
import { keyOf } from '../../../messaging/identity.ts';
import { LOCAL_REPLY } from '../../../messaging/local-bus.ts';
import type { Message } from '../../../messaging/ports.ts';
import type { ApiAddress } from '../../../messaging/subjects.ts';
import { userOf } from '../../../messaging/user-header.ts';
import { ADMINISTRATOR, isAdministrator, type UserInfo } from '../../../schemas/access/user.ts';
import { busyError, TroupeError } from '../../../schemas/errors.ts';
import type { Flow } from '../../../schemas/flow-control/classifier.ts';
import { type FairQueue, tooMany } from '../../flow-control/fair-queue.ts';
import { FlowControl, tenantOf } from '../../flow-control/flow-control.ts';
import type { Pace } from '../../flow-control/pacer.ts';
import { Ticket } from '../../flow-control/ticket.ts';
import { parseNumberHeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { READ_VERBS, STREAM_VERBS } from './requests.ts';
import { WatchOutput } from './watch-output.ts';

/** Requests up to this size are served while large ones are refused, so that nodes and reads keep working. */
const SMALL_REQUEST_BYTES = 16 * 1024;
/** Shorter than a client's attempt, so that it gets the 429. */
const MAX_WAIT_MS = 2_000;
/** An event that takes longer waits at its actor: for an earlier event or for a handler, which may need a seat too. */
const EVENT_SEAT_MS = 250;

/** A request that the host has accepted. Its methods return a promise only if it has to wait. */
export interface GatedRequest {
  readonly user: UserInfo | undefined;
  readonly tenant: string;
  /** Runs one piece of a large response. */
  readonly pace: Pace;
  /** Waits for a seat, for CPU time, and for a turn if the request or its object is large. */
  start(): Promise<void> | undefined;
  /** Waits for a turn to build a response of unknown size. */
  startPage(): Promise<void> | undefined;
  /** The output that a watch shares with its tenant's other watches. */
  watchOutput(): WatchOutput;
  finish(sentBytes: number): void;
}

export class RequestGate {
  readonly control: FlowControl;
  private readonly host: VerbHost;
  private readonly userBytes: FairQueue;
  /** The requests that are waiting and have an ID. */
  private readonly waiting = new Set<string>();
  private readonly outputs = new Map<string, WatchOutput>();
  private requestBytes = 0;

  constructor(host: VerbHost) {
    const { world, limits } = host;
    this.host = host;
    this.control = new FlowControl({
      clock: world.clock,
      streams: limits.streams,
      flush: () => world.bus.flush(),
    });
    this.userBytes = this.control.queue('request_bytes', {
      subject: 'bytes of requests from this user',
      capacity: () => limits.requestBytes / 2,
      overcommits: true,
    });
  }

  /** Returns undefined for a copy of a read that is still waiting, whose reply will answer the client. */
  accept(address: ApiAddress, message: Message): GatedRequest | undefined {
    const { verb, node } = address;
    const { headers, data } = message;
    const copyKey = () => `${headers[HEADER.id]} ${message.subject} ${headers[HEADER.options]}`;
    if (this.waiting.size > 0 && this.waiting.has(copyKey())) {
      if (READ_VERBS.has(verb)) return undefined;
      throw tooMany('copies of a request that is waiting');
    }
    const user = node === undefined ? userOf(headers) : undefined;
    const tenant = node === undefined ? tenantOf(user ?? ADMINISTRATOR) : `node/${node}`;
    if (node === undefined) this.control.markActive(tenant);
    this.checkRequestBytes(data.length);
    const flow = node === undefined ? flowOf(message) : undefined;
    const timeoutMs = parseNumberHeader(headers[HEADER.timeout]) ?? Number.POSITIVE_INFINITY;
    const ticket = new Ticket(this.control, { tenant, maxWaitMs: Math.min(MAX_WAIT_MS, timeoutMs / 2) });
    if (user && !isAdministrator(user) && data.length > 0) ticket.take(this.userBytes, data.length);
    this.requestBytes += data.length;
    const tracked = (wait: Promise<void> | undefined) =>
      wait && headers[HEADER.id] && verb !== 'watch' ? this.track(copyKey(), wait) : wait;
    const run = () => {
      if (flow && (verb === 'send' || verb === 'ask')) ticket.leaveSeatAfter(EVENT_SEAT_MS);
      if (verb !== 'watch' && verb !== 'wait' && verb !== 'followlog')
        return ticket.startTurn(this.expectedBytes(address, data.length));
      ticket.leaveSeat();
      if (flow && verb === 'watch') ticket.take(this.control.streams);
      return undefined;
    };
    const isQueued = node === undefined && message.reply !== LOCAL_REPLY;
    const enter = () => (isQueued ? ticket.enter(verb === 'delete') : undefined)?.then(run) ?? run();
    let output: WatchOutput | undefined;
    return {
      user,
      tenant,
      pace: (work) => this.control.pacer.run(tenant, work),
      start: () => tracked((flow && ticket.takeSeat(flow))?.then(enter) ?? enter()),
      startPage: () => tracked(ticket.startTurn()),
      watchOutput: () => {
        output ??= this.openOutput(tenant);
        return output;
      },
      finish: (sentBytes) => {
        if (output && --output.watches === 0) this.outputs.delete(tenant);
        this.requestBytes -= data.length;
        ticket.endTurn(sentBytes);
        ticket.close();
      },
    };
  }

  private openOutput(tenant: string): WatchOutput {
    const output = this.outputs.get(tenant) ?? new WatchOutput(this.control, tenant);
    output.watches += 1;
    this.outputs.set(tenant, output);
    return output;
  }

  private track(key: string, wait: Promise<void>): Promise<void> {
    this.waiting.add(key);
    return wait.finally(() => this.waiting.delete(key));
  }

  private checkRequestBytes(bytes: number): void {
    const limit = this.host.limits.requestBytes * (bytes > SMALL_REQUEST_BYTES ? 1 : 2);
    if (this.requestBytes + bytes <= limit) return;
    this.control.countRejection('request_bytes');
    const text = `the host is working on ${this.requestBytes} bytes of requests; try again later`;
    throw busyError(text);
  }

  /** Even a small request reads or rewrites the whole object. */
  private expectedBytes(address: ApiAddress, bodyBytes: number): number {
    const { verb, name } = address;
    if (name === '' || verb === 'list' || STREAM_VERBS.some((one) => one === verb)) return bodyBytes;
    return Math.max(bodyBytes, this.host.view.get(keyOf(address))?.sizeBytes ?? 0);
  }
}

function flowOf({ headers }: Message): Flow | undefined {
  const text = headers[HEADER.flow];
  try {
    return text === undefined ? undefined : JSON.parse(decodeURIComponent(text));
  } catch {
    throw new TroupeError('BAD_REQUEST', `header ${HEADER.flow} is not JSON`);
  }
}
