// A test harness for the CLI. Commands run in-process against a real host on the in-memory bus and store, and their
// output is captured.
import { type RunningHost, startHost } from '../../../actors/host.ts';
import { UsageError } from '../../../cli/errors.ts';
import type { Input, Io, SourceText } from '../../../cli/io.ts';
import { run } from '../../../cli/run.ts';
import type { CliWorld } from '../../../cli/session.ts';
import { type Client, clientOf } from '../../../client/index.ts';
import type { Context } from '../../../daemon/context.ts';
import { decode } from '../../../messaging/envelope.ts';
import { type MemoryNetwork, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';
import type { Bus, Clock } from '../../../messaging/ports.ts';
import {
  acceptStream,
  type ByteStream,
  STREAM_CHANNELS,
  type StreamVerb,
} from '../../../messaging/stream/index.ts';
import { parseNodeVerb } from '../../../messaging/subjects.ts';
import { silentTrace, systemClock } from '../../../messaging/system/index.ts';
import type { LogsRequest } from '../../../schemas/protocols/node.ts';
import { FakeAgent } from '../../support/fake-agent.ts';

export interface CommandOutcome {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** A command that is still running. */
export interface RunningCommand {
  readonly outcome: Promise<CommandOutcome>;
  /** Resolves to the output so far, once it matches the pattern. */
  readonly printed: (pattern: RegExp) => Promise<string>;
  readonly stop: () => void;
}

export interface RigOptions {
  readonly files?: Record<string, string>;
  readonly env?: Record<string, string>;
  readonly tty?: boolean;
  readonly clock?: Clock;
  /** The command's standard input. */
  readonly stdin?: string;
  /** The user whose writes admission checks. */
  readonly onBehalfOf?: { username: string; groups: string[] };
}

/** Timeout for each wait for output. A passing spec never reaches it. */
const OUTPUT_TIMEOUT_MS = 10_000;

export class Rig {
  readonly clock: Clock = systemClock({ background: true });
  readonly network: MemoryNetwork;
  readonly host: RunningHost;
  agent!: FakeAgent;
  readonly client: Client;
  readonly contexts: Context[] = [];
  /** Produces the node's reply to a logs request. */
  logs: (request: LogsRequest) => string[] = () => [];
  /** Handles the node's other streams, and resolves to the stream's result. */
  streams: (verb: string, request: any, stream: ByteStream) => Promise<unknown> = async () => undefined;
  readonly #random = seededRandom('rig');
  #silent = false;

  static async start(options: { autoReportsRunning?: boolean } = {}): Promise<Rig> {
    const clock = systemClock({ background: true });
    const random = seededRandom('rig');
    const network = memoryNetwork({ clock, random, deliveriesPerTurn: 1_000 });
    const world = { clock, random, trace: silentTrace, bus: network.bus('h1'), store: network.store('h1') };
    const host = await startHost({ world, cluster: 'dev', name: 'h1' });
    const rig = new Rig(network, host);
    rig.agent = new FakeAgent({ bus: rig.#nodeBus(), clock, cluster: 'dev', node: 'n1', ...options });
    await rig.agent.register();
    return rig;
  }

  private constructor(network: MemoryNetwork, host: RunningHost) {
    this.network = network;
    this.host = host;
    this.client = clientOf({
      bus: network.bus('spec'),
      clock: this.clock,
      random: this.#random,
      cluster: 'dev',
    });
  }

  /** Makes the node ignore all further messages. */
  silenceNode(): void {
    this.#silent = true;
  }

  private async serve(verb: string, request: any, stream: ByteStream): Promise<unknown> {
    if (verb !== 'logs') return this.streams(verb, request, stream);
    for (const part of this.logs(request)) await stream.write('log', Buffer.from(part));
    return undefined;
  }

  /** The node's bus. It serves streams itself, since the fake agent does not. */
  #nodeBus(): Bus {
    const bus = this.network.bus('n1');
    const subscribe: Bus['subscribe'] = (subject, onMessage, options) =>
      bus.subscribe(
        subject,
        (message) => {
          if (this.#silent) return;
          const verb = parseNodeVerb(message.subject);
          if (!(verb in STREAM_CHANNELS)) return onMessage(message);
          const { up: incoming, down: outgoing } = STREAM_CHANNELS[verb as StreamVerb];
          const channels = { incoming, outgoing, peer: 'the client' };
          const stream = acceptStream(message, { bus, clock: this.clock, ...channels })!;
          stream.accept();
          this.serve(verb, decode(message.data), stream).then(
            (result) => stream.end(result),
            (error: unknown) => stream.fail(error),
          );
        },
        options,
      );
    return new Proxy(bus, {
      get(target, name) {
        if (name === 'subscribe') return subscribe;
        const value = Reflect.get(target, name, target);
        return typeof value === 'function' ? value.bind(target) : value;
      },
    });
  }

  async stop(): Promise<void> {
    await this.client.close();
    await this.host.stop();
  }

  /** Runs a command line until it exits. */
  async run(line: string, options: RigOptions = {}): Promise<CommandOutcome> {
    return this.spawn(line, options).outcome;
  }

  spawn(line: string, options: RigOptions = {}): RunningCommand {
    const stopping = new AbortController();
    const text = { out: '', err: '' };
    const watchers = new Set<() => void>();
    const output = (name: 'out' | 'err') => ({
      isTty: options.tty === true,
      write(chunk: string | Uint8Array) {
        text[name] += typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString('utf8');
        for (const watcher of watchers) watcher();
      },
      drained: async () => {},
    });
    const io: Io = {
      stdout: output('out'),
      stderr: output('err'),
      stdin: inputOf(options),
      env: { TROUPE_SERVER: 'nats://memory', ...options.env },
      signal: stopping.signal,
      sources: async (path) => sourcesOf(path, options.files ?? {}),
      files: async (path) => filesOf(path, options.files ?? {}),
      utcOffsetMinutes: () => 0,
    };
    const outcome = run(splitCommandLine(line), this.#world(io, options)).then((code) => ({
      code,
      ...text,
    }));
    const printed = (pattern: RegExp) =>
      new Promise<string>((resolve, reject) => {
        const printedSoFar = () => `${text.out}${text.err}`;
        const timer = this.clock.after(OUTPUT_TIMEOUT_MS, () =>
          reject(
            new Error(
              `"${line}" did not print ${pattern} within ${OUTPUT_TIMEOUT_MS} ms, but: ${printedSoFar()}`,
            ),
          ),
        );
        const check = () => {
          if (!pattern.test(printedSoFar())) return;
          watchers.delete(check);
          timer.cancel();
          resolve(printedSoFar());
        };
        watchers.add(check);
        check();
      });
    return { outcome, printed, stop: () => stopping.abort() };
  }

  #world(io: Io, { clock = this.clock, onBehalfOf }: RigOptions): CliWorld {
    return {
      io,
      clock,
      version: '9.9.9',
      connect: async (context, options) => {
        this.contexts.push(context);
        const bus = this.network.bus('cli');
        const { requestTimeoutMs, onWarning, onRetry } = options;
        const { cluster } = context;
        const client = clientOf({
          bus,
          clock: this.clock,
          random: this.#random,
          cluster,
          requestTimeoutMs,
          onWarning,
          onRetry,
          onBehalfOf,
        });
        const close = async () => {
          await client.close();
          await bus.close();
        };
        return { client, bus, close };
      },
    };
  }
}

function inputOf({ stdin = '', tty = false }: RigOptions): Input {
  return {
    isTty: tty,
    async *read() {
      yield Buffer.from(stdin);
    },
    setRawMode() {},
    size: () => (tty ? { columns: 80, rows: 24 } : undefined),
    onResize: () => () => {},
  };
}

function sourcesOf(path: string, files: Record<string, string>): SourceText[] {
  const text = files[path];
  if (text === undefined) throw new UsageError(`the path "${path}" does not exist`);
  return [{ name: path === '-' ? 'STDIN' : path, text }];
}

function filesOf(path: string, files: Record<string, string>): { name: string; bytes: Uint8Array }[] {
  const found = Object.entries(files).filter(([name]) => name === path || name.startsWith(`${path}/`));
  if (found.length === 0) throw new UsageError(`error reading ${path}: no such file or directory`);
  return found.map(([name, text]) => ({ name: name.split('/').at(-1)!, bytes: Buffer.from(text, 'latin1') }));
}

/** Splits a command line at spaces, except inside single quotes. */
export function splitCommandLine(line: string): string[] {
  return [...line.matchAll(/'([^']*)'|(\S+)/g)].map(([, quoted, plain]) => quoted ?? plain!);
}
