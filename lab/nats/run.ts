// The parts of one run: its server, the program's processes, and what observes and disturbs them.
import { systemClock } from '../../messaging/system/clock.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { UnexpectedExit } from '../programs/runs.ts';
import { Client } from './client.ts';
import { Deliveries } from './deliveries.ts';
import { Deploy } from './deploy.ts';
import { Dump } from './dump.ts';
import { type Difference, effective, type Results } from './expectation.ts';
import type { NatsFault } from './faults.ts';
import { History } from './history.ts';
import { Injector } from './injector.ts';
import { Instance } from './instance.ts';
import { type Entry, Journal, RUN_LIMITS } from './journal.ts';
import { hasInput, type Settings } from './options.ts';
import { Outside } from './outside.ts';
import { Overload } from './overload.ts';
import { labelOf } from './places.ts';
import { payloadOf } from './protocol.ts';
import { httpStandIn } from './real/http-stand-in.ts';
import { listen } from './real/ports.ts';
import { TestServer } from './real/server.ts';
import { createResources } from './resources.ts';
import type { Scope } from './scope.ts';
import { type ConsumerInfo, Store } from './store.ts';
import { Traffic } from './traffic.ts';

const OUTPUT_CHARACTERS = 600;
const POLL_MS = 20;
/** A shell exits with 126 or 127 if it cannot run a command. */
const NOT_RUN = /^could not be started|^exited with code 12[67]$/;

export interface RunMode {
  readonly fault?: NatsFault;
  /** The control run gets no input. It shows what the program writes by itself. */
  readonly isControl?: boolean;
  /** How the run looks for the program's other sockets and files. */
  readonly watch?: 'strace' | 'proc';
  /** Whether the test reports progress for the program, so that no `ack_wait` ends while it works. */
  readonly extendsAckWait?: boolean;
  /** Whether it does so only while the program waits for a CPU. */
  readonly compensatesOverload?: boolean;
  /** Whether the program gets the settle time before the step of the fault, in which it can save its position. */
  readonly pausesBeforeFault?: boolean;
  /** Whether the steps before the fault last longer than without faults, so that work on a timer occurs again. */
  readonly waitsForFault?: boolean;
  /** Whether messages get other sequence numbers than in other runs. */
  readonly shiftsSequences?: boolean;
}

export class NatsRun {
  readonly settings: Settings;
  readonly scope: Scope;
  readonly mode: RunMode;
  readonly server: TestServer;
  readonly store: Store;
  readonly deliveries: Deliveries;
  readonly injector: Injector;
  readonly history: History;
  readonly outside: Outside | undefined;
  readonly deploy: Deploy = new Deploy(this);
  readonly dump: Dump = new Dump(this);
  readonly overload: Overload = new Overload(this);
  readonly journal = new Journal();
  readonly traffic: Traffic = new Traffic(this);
  readonly client: Client = new Client(this);
  readonly instances: Instance[] = [];
  driver: Instance | undefined;
  /** Whether the check or the dump runs, or an instance starts for a race. No fault hits the program meanwhile. */
  isInspected = false;
  /** The consumers that a restart of the server has deleted with their memory streams. */
  deletedConsumers: readonly ConsumerInfo[] = [];
  /** The instance whose messages are being delayed. */
  stalled: Instance | undefined;
  /** How often the program exited by itself. */
  exits = 0;
  /** How it first exited after the fault, and before it. */
  exitAfterFault: string | undefined;
  unexpectedExit: UnexpectedExit | undefined;
  /** The stand-in that `{http}` names in messages, which any instance can get. */
  readonly #http = httpStandIn((call) =>
    this.traffic.onHttp(this.traffic.lastReceiver ?? this.instances[0]!, call),
  );
  readonly #shutdownLabels = new Set<string>();
  #httpUrl = '';
  #isClosed = false;
  #error: unknown;
  #serverUse: Promise<unknown> = Promise.resolve();

  constructor(settings: Settings, scope: Scope, mode: RunMode) {
    this.settings = settings;
    this.scope = scope;
    this.mode = mode;
    this.server = new TestServer(settings, this.fill);
    this.store = new Store(this.server, scope);
    this.deliveries = new Deliveries(this.server, this.store);
    this.history = new History(this.journal, this.store);
    this.injector = new Injector(this, mode.fault);
    this.outside = mode.watch && new Outside(this, mode.watch === 'strace');
  }

  /** Encodes a value of the configuration, with the stand-in's URL in place of `{http}`. */
  readonly fill = (value: unknown): Buffer =>
    ArrayBuffer.isView(value)
      ? payloadOf(value)
      : Buffer.from(`${payloadOf(value)}`.replace(/(?<!\$)\{http\}/g, this.#httpUrl));

  /** The ports that the test has given to the program. */
  get ports(): number[] {
    const given = this.instances.flatMap(({ placeholders }) => [placeholders!.http, placeholders!.port]);
    return [
      ...[this.#httpUrl, ...given].map((address) => Number(address.split(':').at(-1))),
      ...this.instances.flatMap(({ natsPorts }) => natsPorts),
    ];
  }

  /** Whether a process of the run is running or waits for a CPU. */
  get isBusy(): boolean {
    return (
      [...this.instances, this.driver].some((one) => one?.isRunning && one.process!.isBusy) ||
      this.server.isBusy
    );
  }

  /** Errors: `SETUP` if `prepare` fails. */
  async start(): Promise<void> {
    await this.whileServerRuns(async () => {
      this.#httpUrl = `http://${await listen(this.#http)}`;
      await createResources(this.server, this.settings, this.fill);
    });
    this.scope.values.placeholders.set(this.#httpUrl, '{http}').set(this.server.runName, '{run-name}');
    const prepare = this.settings.prepare && (await this.runCommand('prepare'));
    if (prepare && !prepare.process!.hasSucceeded)
      throw this.#notRun(prepare) ?? this.failure('SETUP', prepare.process!.ending!, prepare);
    await this.refresh();
    while (this.instances.length < this.settings.instances) await this.addInstance();
  }

  /** Restarts the failed program of a run without a settler. On a busy computer, its first requests can time out. */
  async restartFailed(): Promise<void> {
    const failed = (): Instance | undefined =>
      this.instances.find(({ process }) => process?.ending && !process.hasSucceeded && !process.wasKilled);
    while (this.exits < 2 && (await this.waitFor(() => failed() !== undefined)) && !this.#isClosed) {
      this.exits += 1;
      failed()?.launch(this.settings);
    }
  }

  async addInstance(): Promise<Instance> {
    const name = this.instances.length > 0 ? `program ${this.instances.length + 1}` : 'program';
    const command = [...(this.outside?.trace?.prefix ?? []), ...this.settings.command];
    const instance = new Instance(name, command, (own) => this.traffic.handlersOf(own));
    this.instances.push(instance);
    await instance.listen(this.server);
    instance.launch(this.settings);
    return instance;
  }

  async startCommand(option: 'prepare' | 'driver' | 'dump' | 'check'): Promise<Instance> {
    const name = option === 'prepare' ? 'prepare command' : option;
    const command = new Instance(name, this.settings[option]!, () =>
      this.client.handlersOf(option === 'driver'),
    );
    await command.listen(this.server, this.instances[0]?.placeholders?.port);
    command.launch({ ...this.settings, stdoutBytes: option === 'dump' ? RUN_LIMITS.bytes : 0 });
    return command;
  }

  /** Resolves when the command has ended, or a dump has printed too much. Errors: `TIMEOUT`. */
  async runCommand(option: 'prepare' | 'dump' | 'check'): Promise<Instance> {
    const command = await this.startCommand(option);
    this.isInspected = true;
    const hasEnded = await this.waitFor(
      () => !command.isRunning || (option === 'dump' && command.process!.hasOverflowed),
    );
    this.isInspected = false;
    await command.close();
    this.throwIfFailed();
    if (!hasEnded)
      throw this.failure('TIMEOUT', `did not finish within ${this.settings.timeoutMs} ms`, command);
    return command;
  }

  lastOutputOf({ process }: Instance): string {
    return this.scope.values.redact(process!.output).trim().slice(-OUTPUT_CHARACTERS);
  }

  #notRun(command: Instance): TroupeError | undefined {
    const { ending = '' } = command.process!;
    const advice = 'correct its path, make it executable, and end the lines of a script with LF, not CRLF';
    return NOT_RUN.test(ending) ? this.failure('SETUP', `${ending}; ${advice}`, command) : undefined;
  }

  /** Errors: `SETUP` if a run without a fault cannot run the command. */
  problemsOf(instance: Instance): Difference[] {
    const { name, process } = instance;
    if (process!.hasSucceeded) return [];
    const error = !this.mode.fault && this.#notRun(instance);
    if (error) throw error;
    const output = this.lastOutputOf(instance);
    return [
      {
        type: 'command-failed',
        object: `the ${name}`,
        message: `${process!.ending}${output && `: ${output}`}`,
      },
    ];
  }

  /** Resolves to false once the run has been idle for `idleMs` in all, has timed out or has ended. */
  async waitFor(
    isMet: () => boolean,
    idleMs = Infinity,
    timeoutMs: number = this.settings.timeoutMs,
  ): Promise<boolean> {
    const clock = systemClock();
    const deadline = clock.monotonic() + timeoutMs;
    for (let waitedMs = 0; !isMet(); ) {
      if (
        waitedMs >= idleMs ||
        clock.monotonic() > deadline ||
        this.#isClosed ||
        this.settings.signal?.aborted
      )
        return false;
      const delayMs = Math.max(POLL_MS, waitedMs / 20);
      await clock.sleep(delayMs);
      this.overload.compensate();
      if (idleMs < Infinity && !this.isBusy) waitedMs += delayMs;
    }
    return true;
  }

  noteFault(actor: string, text: string): void {
    this.journal.activity += 1;
    this.journal.event({ actor, text, isFault: true });
  }

  /** A publisher may exit when it is done. */
  hasFinished({ process, wasRefused, hasConnected }: Instance): boolean {
    if (wasRefused && !hasConnected) return false;
    return !hasInput(this.settings) && process!.hasSucceeded && !process!.wasKilled;
  }

  wrote({ shutdown, process }: Instance, entry: Entry): void {
    const { place } = entry;
    if (this.mode.isControl) this.scope.addBackground(place, () => process!.members);
    else if (!this.scope.isIgnored(place)) {
      this.journal.countWrite(place);
      if (shutdown && !this.journal.isFull) this.#shutdownLabels.add(labelOf(place));
      if (place.sort === 'subject' || place.sort === 'http') this.journal.add(entry);
    }
  }

  get results(): Results {
    // A subject can be written before the run has seen the stream that stores it.
    const unstored = this.journal.entries.filter(
      ({ place }) => place.sort === 'http' || !this.store.streamOf(place.name),
    );
    const entries = effective([
      ...this.store.entries,
      ...unstored,
      ...this.client.replies,
      ...this.dump.entries,
    ]);
    return {
      entries: entries.filter(({ place }) => !this.scope.isIgnored(place)),
      writes: new Map(this.journal.writes),
      doubtfulSteps: new Set([...this.interruptedSteps, ...this.history.rewatchedSteps]),
      shutdownLabels: this.#shutdownLabels,
    };
  }

  /** The steps whose work a correct program may repeat: its start, those of the fault, and those that came again. */
  get interruptedSteps(): number[] {
    const { client, injector, history } = this;
    return [
      ...[...client.steps.keys()].filter((step) => step === 0 || injector.affects(step)),
      ...client.requests.filter(({ attempts }) => attempts > 1).map(({ step }) => step),
      ...history.redeliveredSteps,
    ];
  }

  /** The subjects, streams and push consumers on which the program waits for work. */
  get interests(): Set<string> {
    return this.interestsOf(this.instances);
  }

  interestsOf(instances: readonly Instance[]): Set<string> {
    const interests = new Set(
      instances
        .filter((instance) => instance !== this.stalled && instance.isConnected)
        .flatMap(({ links, streams }) => [
          ...streams,
          ...links.flatMap(({ isCut, subscriptions }) =>
            isCut ? [] : [...subscriptions.values()].map(({ subject }) => subject),
          ),
        ]),
    );
    // Clients generate a deliver subject, so only the consumer's name is equal in all runs.
    for (const [name, { config }] of this.store.consumers)
      if (config.durable_name && interests.has(config.deliver_subject ?? '')) interests.add(`PUSH ${name}`);
    return interests;
  }

  async refresh(): Promise<void> {
    const known = this.deliveries.open;
    await this.whileServerRuns(() => this.store.refresh(this.journal.step));
    this.deliveries.prune(known);
  }

  /** A restart of the server waits for `work`. */
  whileServerRuns<T>(work: () => Promise<T>): Promise<T> {
    const result = this.server.port.then(work);
    this.#serverUse = result;
    return result;
  }

  /**
   * With `isAnnounced`, the server closes the connections itself, after it has ended each pull request with status 409.
   * What the configuration declares is not the program's to create, so the test creates it again.
   */
  restartServer(isAnnounced: boolean): void {
    const { memoryStreams, memoryConsumers } = this.store;
    const streams = this.settings.streams?.filter(({ name }) => memoryStreams.includes(`${name}`));
    this.deletedConsumers = memoryConsumers;
    const links = isAnnounced ? [] : this.instances.flatMap((instance) => instance.links);
    for (const link of links) link.cut();
    this.server.restart(Promise.allSettled([this.#serverUse, ...links.map(({ closed }) => closed)]), () =>
      createResources(this.server, { streams }, this.fill),
    );
  }

  /** Reports an error from a socket's handler to `throwIfFailed`. */
  fail(error: unknown): void {
    this.#error ??= error;
  }

  throwIfFailed(): void {
    this.settings.signal?.throwIfAborted();
    if (this.#error) throw this.#error;
  }

  failure(
    code: 'SETUP' | 'TIMEOUT',
    problem: string,
    { name, process }: Instance = this.instances[0]!,
  ): TroupeError {
    const output = this.scope.values.redact(process?.output.trim() ?? '');
    const reason = `the ${name} ${problem}`;
    return new TroupeError(code, `${reason}${output ? `. Its last output:\n${output}` : ''}`, {
      details: { reason },
    });
  }

  /** The error for a program that has not connected to its proxy. */
  notConnected(instance: Instance): TroupeError {
    const { ending, output, pid } = instance.process!;
    const address = this.scope.fixedAddress ?? /[\w.]+:4222\b/.exec(output)?.[0];
    const advice = address
      ? `it uses ${address}, but each run has its own server. ` +
        'Read the URL from $NATS_URL, or pass {nats} in an argument or in env'
      : ending
        ? 'check its command and its output, and that it uses $NATS_URL'
        : 'it must use $NATS_URL';
    const problem = ending ? `${ending} before it connected` : 'did not connect';
    return this.failure('SETUP', pid === undefined ? ending! : `${problem}; ${advice}`, instance);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosed = true;
    await Promise.all([...this.instances, this.driver].map((instance) => instance?.close()));
    this.#http.close().closeAllConnections();
    await this.server.close();
  }
}
