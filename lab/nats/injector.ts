// Injects the one fault of a run. Some faults are held: they last while later messages are sent, until `release`.
// Others are in progress for a while, and the step waits for them.
import { subjectMatches } from '../../messaging/memory/subject-tree.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import type { Delivery } from './deliveries.ts';
import { isBurst, type NatsFault } from './faults.ts';
import type { Instance } from './instance.ts';
import type { Operation } from './operations.ts';
import { ReadRounds } from './overlap.ts';
import { encode, type Frame, NO_RESPONDERS, payloadOf } from './protocol.ts';
import type { HttpCall } from './real/http-stand-in.ts';
import type { Link } from './real/proxy.ts';
import type { NatsRun } from './run.ts';

const OUTAGE_MS = 1_000;
/** How long an operation stays open after SIGTERM. It is below the usual timeouts of clients. */
const SHUTDOWN_DELAY_MS = 250;
/** The idle time in which a program starts to work on what it has got. */
const START_MS = 20;
/** The time after `ack_wait` in which the server redelivers. */
const REDELIVERY_MS = 700;

/** An operation on its way through the proxy. An HTTP request has a call, but no link and no frame. */
export interface Crossing {
  readonly instance: Instance;
  readonly link?: Link;
  readonly frame?: Frame;
  readonly call?: HttpCall;
  readonly operation: Operation;
  /** Records the operation, and lets it take effect. */
  pass(): void;
  /** Records what happened to the operation instead. */
  record(fault: string): void;
}

/** Drops an operation, and answers with status 503 if it expects a reply. */
function refuse({ link, frame, call, record }: Crossing): void {
  const subject = frame?.message?.reply;
  record(call ? 'status 503' : subject ? 'no responders' : 'not stored');
  call?.respond(503, { error: 'service unavailable' });
  if (!link || !subject) return;
  const [sid] = [...link.subscriptions].find(([, one]) => subjectMatches(one.subject, subject)) ?? [];
  if (sid) link.toClient.send(encode({ subject, sid, head: NO_RESPONDERS, data: payloadOf() }));
}

const isPulling = ({ links }: Instance): boolean =>
  links.some(({ subscriptions }) => [...subscriptions.values()].some((one) => one.isPulling));

export class Injector {
  readonly fault: NatsFault | undefined;
  /** The steps in which the fault was injected and released. */
  hitStep: number | undefined;
  releaseStep: number | undefined;
  /** The journal's activity when a reply was dropped. While it is unchanged, the program waits for its timeout. */
  activityAtDrop: number | undefined;
  /** Whether a process that is still running has lost a connection or a pull request. */
  hasDisconnected = false;
  /** The step in which an ordered consumer lost a message. Its client notices that in the next step. */
  gapStep: number | undefined;
  /** Resolves when a shutdown or a slow reply is over. */
  inProgress: Promise<void> | undefined;
  /** `of` is an HTTP call or a reply subject. */
  #delay: { of: unknown; ended: Promise<unknown> } | undefined;
  readonly #run: NatsRun;
  readonly #clock = systemClock();
  readonly #reads = new ReadRounds();
  #outage: { operation: Operation; endMs: number } | undefined;
  #lostReply: string | undefined;
  #withheld: Delivery | undefined;
  #release: (() => void) | undefined;

  constructor(run: NatsRun, fault?: NatsFault) {
    this.#run = run;
    this.fault = fault;
  }

  get isHolding(): boolean {
    return this.#release !== undefined;
  }

  /** Whether a held fault ends without later messages: it is brief, or the real `ack_wait` has passed. */
  get isOver(): boolean {
    const withheld = this.#withheld;
    return (
      this.fault?.type === 'redelivery' || (!!withheld && this.#run.deliveries.find(withheld) !== withheld)
    );
  }

  /** Whether the fault occurred or lasted while the program worked on this step. */
  affects(step: number): boolean {
    const { hitStep = Infinity, releaseStep = hitStep, fault } = this;
    return (
      step >= hitStep &&
      step <= releaseStep &&
      (fault!.point.verb !== 'message' || isBurst(fault) || !!fault!.sharesMessage)
    );
  }

  inject(crossing: Crossing): void {
    const { instance, link, frame, operation, pass, record } = crossing;
    const { journal, deliveries, client } = this.#run;
    const delivery = operation.address && deliveries.find(operation.address);
    const { type } = this.fault!;
    this.hitStep = journal.step;
    switch (type) {
      case 'ack-lost':
        record('lost');
        if (delivery) delivery.state = 'lost';
        break;
      case 'late-redelivery':
      case 'overtaken':
        record('lost');
        this.#withhold(delivery);
        if (type === 'overtaken') this.#interrupt(instance);
        break;
      case 'puback-lost':
      case 'reply-lost':
        if (operation.verb === 'reply') {
          record('lost');
          client.expectNoReply();
        } else {
          this.#lostReply = frame!.message!.reply;
          pass();
        }
        break;
      case 'publish-failed':
        refuse(crossing);
        break;
      case 'unavailable':
        this.#outage = { operation, endMs: this.#clock.monotonic() + OUTAGE_MS };
        refuse(crossing);
        break;
      case 'redelivery':
        this.#run.noteFault('NATS', `delays ${operation.noun} beyond ack_wait`);
        link!.toClient.hold(frame!);
        if (delivery) deliveries.expire(delivery);
        this.#release = () => link!.toClient.release();
        break;
      case 'second-instance':
        this.#stall(crossing);
        break;
      case 'deploy':
        this.#deployAt(crossing);
        break;
      case 'slow-dependency':
        this.#answerSlowly(crossing);
        break;
      default:
        if (operation.verb === 'deliver' && type === 'disconnect' && !delivery) this.gapStep = journal.step;
        if (operation.verb === 'deliver' || this.fault!.isBefore) record('lost');
        else pass();
        this.#interrupt(instance);
    }
  }

  /** Injects a fault whose point is before an input message. */
  injectBeforeMessage(): void {
    const { instances, journal, deploy } = this.#run;
    const { type } = this.fault!;
    this.hitStep = journal.step;
    if (isBurst(this.fault)) {
      const links = instances.flatMap((instance) => instance.links);
      this.#run.noteFault('NATS', 'delays its deliveries');
      for (const link of links) link.toClient.hold();
      this.#release = () => {
        this.#run.noteFault('NATS', 'delivers again');
        for (const link of links) link.toClient.release();
        if (type === 'deploy') this.#stopAtWork(instances[0]!);
      };
    } else if (this.fault!.isGraceful) this.#begin(Promise.all(instances.map((one) => deploy.stop(one))));
    else if (type === 'outage') this.#refuseConnections();
    else if (type === 'downtime') for (const instance of instances) this.#interrupt(instance);
    else if (type !== 'rolling-deploy') this.#interrupt(instances[0]!);
  }

  refusesConnection(instance: Instance): boolean {
    if (this.fault?.type === 'outage') return this.inProgress !== undefined;
    if (this.fault?.point.verb !== 'connect' || this.hitStep !== undefined) return false;
    this.hitStep = this.#run.journal.step;
    instance.wasRefused = true;
    this.#run.noteFault(instance.name, 'cannot connect');
    return true;
  }

  /** Resolves when the HTTP stand-in may respond. */
  async delayOf(call: HttpCall): Promise<void> {
    if (this.#delay?.of === call) await this.#delay.ended;
  }

  /** Refuses an operation if its target is still unavailable. An outage ends with its step at the latest. */
  refuses(crossing: Crossing): boolean {
    if (!this.#outage || this.#run.journal.step !== this.hitStep) return false;
    const { operation, endMs } = this.#outage;
    const { verb, target } = crossing.operation;
    if (verb !== operation.verb || target !== operation.target || this.#clock.monotonic() > endMs)
      return false;
    refuse(crossing);
    return true;
  }

  /** Whether it drops or delays a message for the program. */
  takesReply(instance: Instance, link: Link, { message, bytes }: Frame): boolean {
    const { subject } = message!;
    if (this.#delay?.of === subject) {
      void this.#delay.ended.then(() => link.toClient.send(bytes));
      return true;
    }
    if (subject !== this.#lostReply) return false;
    const { journal } = this.#run;
    this.#lostReply = undefined;
    this.activityAtDrop = journal.activity;
    journal.event({ actor: 'NATS', peer: instance.name, text: 'replies (lost)', isFault: true });
    return true;
  }

  /** Sends the reply to a read, which a burst delays. */
  answerRead(send: () => void): void {
    const run = this.#run;
    if (this.fault?.type === 'burst' && this.releaseStep === run.journal.step && !run.isInspected) {
      const round = this.#reads.add(run, send);
      if (round) this.#begin(round);
    } else send();
  }

  release(): void {
    const release = this.#release;
    if (!release) return;
    this.#release = undefined;
    this.releaseStep = this.#run.journal.step;
    this.#run.journal.activity += 1;
    release();
  }

  #interrupt(instance: Instance): void {
    const { type } = this.fault!;
    this.#run.client.expectNoReply();
    if (type === 'kill' || type === 'downtime') {
      this.#run.noteFault(instance.name, 'is killed');
      void instance.kill();
      return;
    }
    this.hasDisconnected = true;
    if (type === 'server-restart') {
      this.#run.noteFault('NATS', 'restarts');
      this.#run.restartServer(this.fault!.point.verb === 'message');
    } else {
      this.#run.noteFault(instance.name, 'loses its connection');
      for (const link of instance.links) link.cut();
    }
  }

  #begin(work: Promise<unknown>): void {
    this.inProgress = work
      .catch((error: unknown) => this.#run.fail(error))
      .then(() => {
        this.inProgress = undefined;
        this.#run.journal.activity += 1;
      });
  }

  #refuseConnections(): void {
    const run = this.#run;
    const durationMs = this.fault!.durationMs!;
    run.noteFault('NATS', `refuses connections for ${durationMs / 1_000} s`);
    for (const instance of run.instances) this.#interrupt(instance);
    this.#begin(
      run.waitFor(() => false, Infinity, durationMs).then(() => run.noteFault('NATS', 'accepts connections')),
    );
  }

  #stopAtWork(instance: Instance): void {
    const run = this.#run;
    this.#begin(run.waitFor(() => false, START_MS).then(() => run.deploy.stop(instance)));
  }

  #deployAt({ instance, link, frame, call, operation: { verb }, pass, record }: Crossing): void {
    if (verb === 'deliver' || verb === 'receive') {
      pass();
      this.#stopAtWork(instance);
      return;
    }
    let ended = this.#clock.sleep(SHUTDOWN_DELAY_MS);
    if (this.fault!.isBefore) ended = ended.then(() => (call!.isAborted() ? record('aborted') : pass()));
    else {
      // The server answers a write before a later PING, on which a client that drains relies.
      if (verb === 'put' || verb === 'store') {
        link!.toClient.hold();
        ended = ended.then(() => link!.toClient.release());
      } else this.#delay = { of: call ?? frame!.message!.reply, ended };
      pass();
    }
    this.#begin(Promise.all([ended, this.#run.deploy.stop(instance)]));
  }

  /** The wait ends early if the program has finished its messages without the reply. */
  #answerSlowly({ frame, call, pass }: Crossing): void {
    const run = this.#run;
    const actor = call ? 'HTTP' : 'NATS';
    const startMs = this.#clock.monotonic();
    const waitMs = this.fault!.point.ackWaitMs! + REDELIVERY_MS;
    const endMs = (): number =>
      Math.min(Math.max(startMs, run.overload.lastMs ?? 0), startMs + run.settings.settleMs) + waitMs;
    const ended = run
      .waitFor(
        () => this.#clock.monotonic() > endMs() || run.deliveries.open.length === 0,
        Infinity,
        Infinity,
      )
      .then(() => this.#run.noteFault(actor, 'replies'));
    this.#delay = { of: call ?? frame!.message!.reply, ended };
    pass();
    this.#run.noteFault(actor, 'delays its reply beyond ack_wait');
    this.#begin(ended);
  }

  #withhold(delivery: Delivery | undefined): void {
    if (!delivery) return;
    delivery.state = 'withheld';
    this.#withheld = delivery;
    this.#release = () => {
      this.#run.noteFault('NATS', `ends the ack_wait of ${delivery.stream} ${delivery.sequence}`);
      delivery.state = 'lost';
    };
  }

  /** The server may choose any member of a group. Removing this one's interest makes it choose another. */
  #stall({ instance, link, frame, pass, record }: Crossing): void {
    const { links } = instance;
    const shared = links.flatMap((one) =>
      [...one.subscriptions]
        .filter(([, { queue, isPulling }]) => queue || isPulling)
        .map(([sid, subscription]) => ({ ...subscription, sid, toServer: one.toServer })),
    );
    // In a race, the instance keeps its message. A redelivery would let the other instance finish that one first.
    const kept = this.#run.deliveries.open.filter(
      (one) => this.fault!.rivalStep && one.state === 'working' && links.includes(one.link),
    );
    for (const delivery of kept) delivery.state = 'withheld';
    record('delayed');
    for (const { toServer, sid } of shared) toServer.send(`UNSUB ${sid}\r\n`);
    for (const one of links) one.toServer.hold(...(one === link ? [frame!] : []));
    this.#run.stalled = instance;
    this.#release = () => {
      this.#run.noteFault(instance.name, 'continues');
      this.#run.stalled = undefined;
      for (const delivery of kept) delivery.state = 'working';
      // The server has dropped this instance's pull requests, which matters if no other instance pulls.
      if (kept.length > 0)
        this.hasDisconnected =
          !this.#run.instances.some((one) => one !== instance && isPulling(one)) && isPulling(instance);
      for (const { toServer, subject, queue = '', sid } of shared)
        toServer.send(`SUB ${subject} ${queue} ${sid}\r\n`);
      if (!link) pass();
      for (const one of links) one.toServer.release();
    };
  }
}
