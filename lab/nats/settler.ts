// Decides when the program has finished a step, and meanwhile does what its surroundings would: it restarts a process
// that has ended, ends the `ack_wait` of lost messages, and repeats requests.
//
// Two times decide. The quiet time runs since the program last worked, and the stuck time since its results last
// changed. Neither runs while a process waits for a CPU. The expected results are final after a short quiet time. Any
// others are final only after a long stuck time, which includes the timeouts of the program's consumers.
import { systemClock } from '../../messaging/system/clock.ts';
import type { Request } from './client.ts';
import { consumerOf } from './deliveries.ts';
import type { Difference, Expectation } from './expectation.ts';
import { reorders } from './faults.ts';
import type { Instance } from './instance.ts';
import { type Entry, RUN_LIMITS } from './journal.ts';
import { labelOf } from './places.ts';
import { mayBeError } from './replies.ts';
import type { NatsRun } from './run.ts';
import type { ConsumerInfo } from './store.ts';

const TICK_MS = { min: 15, max: 200 };
/** Added to the program's own longest pause, before and after the fault. */
const MARGIN_MS = { undisturbed: 15, disturbed: 90 };
const MAX_ATTEMPTS = 8;
const RETRY_MS = 1_000;
const MAX_RESTART_DELAY_MS = 4_000;
/** How often a program is started again before any fault. */
const MAX_EARLY_RESTARTS = 2;
/** The shortest default timeout of a client's connection. */
const CONNECT_TIMEOUT_MS = 2_000;

/** What the undisturbed runs have in common at the end of a step. */
export interface Reference {
  readonly expectation: Expectation;
  readonly interests: readonly string[];
  /** The durable consumers that the program reads to their end. */
  readonly consumers: readonly string[];
  readonly arrivals: number;
  /** The longest pause in the program's work. */
  readonly pauseMs: number;
}

export class Settler {
  /** The longest quiet time that work has followed, after the start. */
  pauseMs = 0;
  /** Whether a step has ended with unfinished work. */
  isStuck = false;
  readonly #run: NatsRun;
  readonly #clock = systemClock();
  #quietMs = 0;
  #stuckMs = 0;
  #seen = { frames: 0, activity: 0, isListening: false };
  #staleMs = 0;
  #entries: readonly Entry[] = [];
  #differences: readonly Difference[] = [];
  /** The results were wrong for the whole settle time, so later steps do not wait for them again. */
  hasDiverged = false;
  /** Whether the work that comes next follows an action of the test, and not a pause of the program. */
  #hasActed = false;
  /** The journal's activity at the last dump, and the quiet time at which the next is due. */
  #dumped = { activity: -1, dueMs: 0 };
  /** Whether the step must end with the whole idle time, because the program may have work that no proxy sees. */
  #needsIdle = false;
  /** How long the proxies and the program have waited for a CPU before its first operation. */
  readonly #startDelayMs = { proxies: 0, program: 0 };
  /** Whether the program has exited before any fault, and is not started again. */
  #staysDown = false;

  constructor(run: NatsRun) {
    this.#run = run;
  }

  /** Errors: `TIMEOUT`; `SETUP` if the program does not start. */
  async settle(reference?: Reference, isLast = false): Promise<void> {
    const run = this.#run;
    const { timeoutMs, dump, allowDuplicates } = run.settings;
    let deadline = this.#clock.monotonic() + timeoutMs;
    const isBeforeFault = run.injector.fault?.point.step === run.journal.step + 1;
    this.#needsIdle = Boolean((isLast && dump) || (isBeforeFault && run.journal.step > 0 && allowDuplicates));
    this.#quietMs = 0;
    this.#stuckMs = 0;
    this.#staleMs = Infinity;
    this.#dumped.activity = -1;
    do {
      if (this.#clock.monotonic() > deadline)
        throw run.failure(
          'TIMEOUT',
          `did not finish within ${timeoutMs} ms`,
          run.driver?.isRunning ? run.driver : undefined,
        );
      await this.#tick(reference);
      if (run.injector.inProgress) {
        await run.injector.inProgress;
        deadline = this.#clock.monotonic() + timeoutMs;
        this.#stuckMs = 0;
      }
      if (run.journal.isFull || run.store.isFull)
        throw run.failure(
          'TIMEOUT',
          `wrote more than ${RUN_LIMITS.operations} messages or ${RUN_LIMITS.bytes} bytes`,
        );
      await this.#supervise();
      this.isStuck ||= this.#staysDown;
      if (this.#staysDown) return;
    } while (run.injector.inProgress || this.#act(reference) || !this.#isFinished(reference, isLast));
  }

  /** The consumers that nothing has created again after a restart of the server. */
  get missingConsumers(): Difference[] {
    const { deletedConsumers, store } = this.#run;
    const countOf = (all: readonly ConsumerInfo[], stream: string): number =>
      all.filter(({ stream_name }) => stream_name === stream).length;
    const durable = deletedConsumers.filter(({ config }) => config.durable_name);
    // A consumer can come back under another name.
    const isShort = (stream: string): boolean =>
      countOf([...store.consumers.values()], stream) < Math.max(1, countOf(durable, stream));
    return deletedConsumers
      .filter(
        ({ stream_name, name }) => isShort(stream_name) && !store.consumers.has(`${stream_name}/${name}`),
      )
      .map(({ stream_name, name }) => ({
        type: 'never-resumed',
        object: `consumer ${stream_name}/${name}`,
        message: 'is missing: the restart deleted its memory stream, and the program did not create it again',
      }));
  }

  /** The work that the program has left undone. */
  unfinished(reference?: Reference): Difference[] {
    const { deliveries, store, traffic, client, injector, instances, exits } = this.#run;
    const stopped = (object: string, message: string): Difference => ({
      type: 'never-resumed',
      object,
      message,
    });
    const consumers =
      reference?.consumers ??
      [...traffic.consumers].filter((name) => store.consumers.get(name)?.config.durable_name);
    const open = deliveries.open.filter(
      (one) => one.state !== 'withheld' && !traffic.readers.isReplaced(consumerOf(one)),
    );
    const requests = client.requests.filter(
      ({ reply, step }) => !reply && !(injector.isHolding && step === injector.hitStep),
    );
    // The program may allow only one instance, so the one that a fault has added need not run.
    const absent = instances
      .slice(0, this.#run.settings.instances)
      .filter((one) => !one.isConnected && !this.#run.hasFinished(one));
    return [
      ...absent.map(({ name, process }) =>
        stopped(`the ${name}`, exits > 1 ? `exited ${exits} times` : (process!.ending ?? 'is not connected')),
      ),
      ...open.map((one): Difference => {
        const object = `consumer ${consumerOf(one)}`;
        const name = `${one.stream} ${one.sequence}`;
        if (one.link.isCut) return stopped(object, `${name} waits for its redelivery`);
        return {
          type: 'never-acknowledged',
          object,
          message: `${name} is still pending after delivery ${one.deliveries}`,
        };
      }),
      ...consumers.flatMap((name) => {
        const waiting = store.consumers.get(name)?.num_pending;
        return waiting && !traffic.readers.isReplaced(name)
          ? [stopped(`consumer ${name}`, `the program leaves ${waiting} of its messages unread`)]
          : [];
      }),
      ...requests.map(({ place, isLost }) =>
        stopped(labelOf(place), isLost ? 'no responders' : 'the request is not answered'),
      ),
    ];
  }

  async #tick(reference: Reference | undefined): Promise<void> {
    const run = this.#run;
    const tickMs = Math.min(
      Math.max(TICK_MS.min, this.#quietMs / 3),
      TICK_MS.max / (run.mode.extendsAckWait ? 4 : 1),
    );
    const dueMs = this.#clock.monotonic() + tickMs;
    await this.#clock.sleep(tickMs);
    if (run.traffic.points.length === 0) this.#noteStartDelay(this.#clock.monotonic() - dueMs);
    await run.server.port;
    run.throwIfFailed();
    if (run.mode.extendsAckWait) run.deliveries.extend();
    if (run.injector.fault?.rivalStep) run.deliveries.extend('withheld');
    run.overload.compensate();
    await run.outside?.look();
    const { frames, activity } = run.journal;
    // The server may not have processed the subscription that the proxy has just seen.
    const isListening = this.#isListening(reference);
    const hasWorked = activity !== this.#seen.activity || (isListening && !this.#seen.isListening);
    const hasTraffic = hasWorked || frames !== this.#seen.frames;
    this.#seen = { frames, activity, isListening };
    if (!hasTraffic && run.isBusy) return;
    this.#stuckMs += tickMs;
    if (hasWorked) {
      if (run.journal.step > 0 && !this.#hasActed) this.pauseMs = Math.max(this.pauseMs, this.#quietMs);
      this.#hasActed = false;
      this.#quietMs = 0;
      // Reads may be a part of the work, or polls that never end, so they only slow the quiet time down.
    } else this.#quietMs += hasTraffic ? tickMs / 3 : tickMs;
    this.#staleMs += tickMs;
    if (run.deliveries.takeProgress()) this.#stuckMs = 0;
    const hasDumped = await this.#dumpIfDue(reference);
    if (!hasDumped && !(hasTraffic && this.#quietMs < MARGIN_MS.disturbed) && this.#staleMs < TICK_MS.max)
      return;
    this.#staleMs = 0;
    await run.refresh();
    const { results } = run;
    // A dump that prints a clock would never stop changing.
    const isKnown = ({ data, place }: Entry, index: number): boolean =>
      (place.sort === 'dump' && index < this.#entries.length) ||
      this.#entries[index]?.data?.equals(data!) === true;
    // A message that keeps coming back is no progress, whatever the program writes for it.
    const isLooping = run.deliveries.open.some(({ deliveries }) => deliveries > 2);
    if (!isLooping && !results.entries.every(isKnown)) this.#stuckMs = 0;
    this.#entries = results.entries;
    // Whether an allowed duplicate was in doubt is judged at the end, because no wait changes that.
    this.#differences = reference?.expectation.differences({ ...results, doubtfulSteps: undefined }) ?? [];
  }

  #noteStartDelay(lateMs: number): void {
    const delays = this.#startDelayMs;
    delays.proxies += lateMs;
    delays.program = Math.max(
      delays.program,
      ...this.#run.instances.map(({ process }) => process!.cpuWaitMs),
    );
  }

  /** Reads the dump when the step could end, and again while it does not. */
  async #dumpIfDue(reference: Reference | undefined): Promise<boolean> {
    const { settings, journal, dump } = this.#run;
    if (!settings.dump || !(this.#seen.isListening || this.#isQuietFor(settings.idleMs))) return false;
    const isQuiet = this.#isQuietFor(this.#finalWaitMs(reference));
    const isDue = isQuiet
      ? this.#dumped.activity !== journal.activity || this.#quietMs >= this.#dumped.dueMs
      : this.#stuckMs >= settings.settleMs;
    if (!isDue || this.unfinished(reference).length > 0) return false;
    await dump.read();
    // The dump may ask the program, whose answer is no new work.
    this.#seen.activity = journal.activity;
    this.#dumped = {
      activity: journal.activity,
      dueMs: this.#quietMs + Math.min(this.#quietMs + TICK_MS.max, 2_000),
    };
    return true;
  }

  /** Starts a process again after it has ended, with a back-off, as a supervisor would. */
  async #supervise(): Promise<void> {
    const run = this.#run;
    if (run.stalled && run.instances.length === 1) await run.addInstance();
    for (const instance of run.instances.slice(0, run.settings.instances)) {
      const { ending, wasKilled, hasSucceeded } = instance.process!;
      const isAstray = !instance.hasConnected && !run.injector.fault;
      if (isAstray && run.scope.fixedAddress && (ending || this.#isQuietFor(2 * run.settings.idleMs)))
        throw run.notConnected(instance);
      if (ending === undefined || run.hasFinished(instance)) continue;
      if (run.injector.hitStep === undefined) this.#noteEarlyExit(instance);
      if (this.#staysDown) return;
      // A supervisor takes exit code 0 to mean that the program wants to stay down.
      if (hasSucceeded && !wasKilled && !instance.wasRefused) continue;
      if (this.#quietMs < Math.min(100 * (2 ** run.exits - 1), MAX_RESTART_DELAY_MS)) continue;
      // Any exit is a correct answer to a failed first connection.
      if (!wasKilled && !instance.wasRefused) {
        run.exits += 1;
        if (run.injector.hitStep !== undefined) run.exitAfterFault ??= ending;
        run.journal.event({ actor: instance.name, text: `${ending}, and is started again` });
        run.client.expectNoReply();
      }
      run.journal.activity += 1;
      instance.launch(run.settings);
    }
  }

  /** Errors: `SETUP` if a run without a fault cannot start the program. */
  #noteEarlyExit(instance: Instance): void {
    const run = this.#run;
    const { ending, hasSucceeded } = instance.process!;
    const isStarting = run.traffic.points.length === 0;
    this.#staysDown = hasSucceeded || run.exits >= MAX_EARLY_RESTARTS;
    if (isStarting && this.#staysDown && !run.injector.fault)
      throw instance.hasConnected ? run.failure('SETUP', ending!, instance) : run.notConnected(instance);
    // On a busy computer, a client's first connection or request can time out.
    if (isStarting && this.#startDelayMs.proxies + this.#startDelayMs.program >= CONNECT_TIMEOUT_MS)
      run.scope.warnings.add(
        `the program ${ending} while it started on an overloaded computer; lower --parallel`,
      );
    else run.unexpectedExit ??= { ending: ending!, output: run.lastOutputOf(instance) };
  }

  #isQuietFor(ms: number): boolean {
    return this.#quietMs >= ms && this.#run.journal.activity === this.#seen.activity;
  }

  #shortWaitMs(reference: Reference | undefined): number {
    const { settings, injector } = this.#run;
    if (!reference) return settings.idleMs;
    const pauseMs = Math.min(1.5 * reference.pauseMs, settings.idleMs);
    return injector.hitStep === undefined ? MARGIN_MS.undisturbed : MARGIN_MS.disturbed + pauseMs;
  }

  /** The quiet time after which the expected results are final. */
  #finalWaitMs(reference: Reference | undefined): number {
    const { mode, injector, settings } = this.#run;
    if (mode.waitsForFault && injector.hitStep === undefined) return 2 * settings.idleMs;
    return Math.max(this.#shortWaitMs(reference), this.#needsIdle ? settings.idleMs : 0);
  }

  /** The quiet time after which the program has given a message or a request up. It exceeds clients' timeouts. */
  #longWaitMs(reference: Reference | undefined): number {
    const { settleMs } = this.#run.settings;
    return reference ? settleMs / 2 + reference.pauseMs : settleMs;
  }

  #isListening(reference: Reference | undefined): boolean {
    const run = this.#run;
    const { interests, instances, settings } = run;
    if (instances.every((one) => run.hasFinished(one))) return true;
    const isUp = instances.every(
      (one, index) => one.isConnected || (index >= settings.instances && !one.isRunning),
    );
    // Before the next message, the program gets the time to create its consumers again.
    const isRestored = run.client.steps.length > run.journal.step || this.missingConsumers.length === 0;
    return (
      isUp && isRestored && (reference?.interests.every((one) => interests.has(one)) ?? interests.size > 0)
    );
  }

  /** Returns whether it gave the program something to do. */
  #act(reference: Reference | undefined): boolean {
    const { deliveries, injector, client, journal, stalled, driver } = this.#run;
    const isGivenUp = this.#isQuietFor(this.#longWaitMs(reference));
    const isReady = isGivenUp || (this.#isQuietFor(this.#shortWaitMs(reference)) && this.#seen.isListening);
    const before = journal.activity;
    // A driver does not wait for the program, so lost messages must come back before its next ones.
    const isDriven = driver !== undefined && !stalled;
    for (const delivery of deliveries.open.sort((a, b) => a.sequence - b.sequence)) {
      const { state, link } = delivery;
      const isLost =
        state === 'lost' || (state === 'working' && (link.isCut || stalled?.links.includes(link)));
      if (isLost ? !isReady && !isDriven : state !== 'working' || !isGivenUp) continue;
      deliveries.expire(delivery);
      journal.activity += 1;
      if (isLost && delivery.deliveries === 1) this.#stuckMs = 0;
    }
    if (isReady && injector.isOver) injector.release();
    if (isReady && injector.hitStep !== undefined && !injector.isHolding) {
      // One at a time, or they would conflict again.
      const request = client.requests.find((one) => this.#needsRetry(one, isGivenUp, reference));
      if (request) client.ask(request, request.message!);
    }
    this.#hasActed ||= journal.activity !== before;
    return journal.activity !== before;
  }

  /** A service may answer with an error while a fault lasts, and its client then asks again. */
  #needsRetry(
    { message, attempts, reply, isLost, step, place }: Request,
    isGivenUp: boolean,
    reference?: Reference,
  ): boolean {
    const { injector, journal } = this.#run;
    if (!message || attempts >= MAX_ATTEMPTS || (attempts > 1 && !this.#isQuietFor(RETRY_MS))) return false;
    if (!reply) return isLost === true || isGivenUp;
    if (!injector.affects(step)) return false;
    const isError = mayBeError(
      reply,
      reorders(injector.fault) ? reference?.expectation.repliesOn(place) : [],
    );
    if (attempts > 1)
      return (
        (injector.affects(journal.step) && isError && this.#differences.length > 0) ||
        (step === journal.step && this.#differences.some(({ type }) => type === 'lost-work'))
      );
    const differs = this.#differences.some(({ object }) => object === labelOf(place));
    return differs && (isError || !reorders(injector.fault));
  }

  #isFinished(reference: Reference | undefined, isLast: boolean): boolean {
    const { settings, injector, journal, client, deliveries, traffic, driver } = this.#run;
    if (
      journal.step === 0 &&
      !reference &&
      this.#run.instances.some((one) => !one.isRunning && !this.#run.hasFinished(one))
    )
      return false;
    const isDriving = driver?.isRunning;
    const isListening = this.#seen.isListening && this.#isListening(reference);
    const hasArrived =
      client.arrivals >= (reference?.arrivals ?? 0) && !(injector.hasDisconnected && traffic.isCatchingUp);
    const isDone = !isDriving && this.unfinished(reference).length === 0;
    const isQuiet = this.#isQuietFor(this.#finalWaitMs(reference));
    const isIdle = this.#isQuietFor(Math.max(settings.idleMs, this.#shortWaitMs(reference)));
    if (injector.isHolding) {
      // The message that is held may be the input of this step.
      if (isDone && (hasArrived || journal.step === injector.hitStep) && isListening && isQuiet)
        return !injector.isOver;
      // The program waits for what is held, as with `max_ack_pending: 1` or a lock.
      const isStarting = !isListening;
      const isWaitingForServer = deliveries.open.some(
        (one) => one.state === 'due' && one.delayMs === undefined && !deliveries.canShorten(one),
      );
      const limitMs = isStarting ? settings.settleMs : settings.idleMs + 2 * (reference?.pauseMs ?? 0);
      // After a cut, a client may pull again only when its lost pull request expires.
      const pullMs = injector.hasDisconnected && traffic.hasDeliverable ? traffic.recoveryMs : 0;
      const waitMs = limitMs + pullMs + (isWaitingForServer ? deliveries.longestWaitMs : 0);
      if (this.#isQuietFor(waitMs) || this.#stuckMs > waitMs + settings.settleMs / 2) {
        injector.release();
        this.#stuckMs = 0;
      }
      return false;
    }
    if (isDriving) {
      this.#stuckMs = 0;
      return false;
    }
    const awaitsTimeout =
      injector.activityAtDrop === journal.activity && !this.#isQuietFor(this.#longWaitMs(reference));
    const isReordered = !isLast && injector.hitStep !== undefined && reorders(injector.fault);
    if (isDone && !awaitsTimeout) {
      if (isListening && hasArrived && isQuiet && (this.#differences.length === 0 || isReordered))
        return true;
      if ((this.hasDiverged || injector.gapStep === journal.step) && isIdle) return true;
    }
    // Waiting for a consumer to recover does not undo work that was done twice.
    const isRepeated =
      isDone &&
      this.#differences.length > 0 &&
      this.#differences.every(({ type }) => type === 'repeated-work');
    const recoveryMs = injector.hasDisconnected && !isRepeated ? traffic.recoveryMs : 0;
    if (
      this.#stuckMs <
      settings.settleMs + (reference?.pauseMs ?? 0) + Math.max(deliveries.longestWaitMs, recoveryMs)
    )
      return false;
    this.isStuck = !isDone;
    this.hasDiverged = this.#differences.length > 0;
    return true;
  }
}
