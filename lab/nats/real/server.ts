// The nats-server of one run, its temporary directory, and the test's own connection, which no fault affects.
import { randomBytes } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { connect, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findServer } from '../../../messaging/nats-server/binary.ts';
import { poll } from '../../../messaging/retry.ts';
import { systemClock } from '../../../messaging/system/clock.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { ProgramProcess } from '../../programs/process.ts';
import { removeAtEnd } from '../../programs/real/watchdog.ts';
import type { Settings } from '../options.ts';
import { encode, type Frame, frameReader, jsonOf, type Message, payloadOf } from '../protocol.ts';
import { LOOPBACK } from './ports.ts';

const TIMEOUT_MS = 60_000;
const INBOX = '_INBOX.troupe-sim';

export interface ApiReply {
  readonly error?: { readonly description: string };
}

export class TestServer {
  /** Resolves when the server accepts connections. A restart changes the port. */
  port: Promise<number>;
  /** A directory for the program's own files. */
  readonly stateDirectory: string;
  /** Unique, and valid as the name of a schema or a file. */
  readonly runName = `run_${randomBytes(6).toString('hex')}`;
  readonly #fill: (value: unknown) => Buffer;
  readonly #binary: string;
  readonly #directory: string;
  readonly #cancelRemoval: () => void;
  readonly #responders: NonNullable<Settings['responders']>;
  readonly #waiting = new Map<string, (reply: Message) => void>();
  readonly #polling = { clock: systemClock(), delayMs: 10, withinMs: TIMEOUT_MS };
  #process: ProgramProcess | undefined;
  #socket: Socket | undefined;
  #requests = 0;

  /** `fill` encodes the reply of a responder. */
  constructor({ env, responders = [] }: Settings, fill: (value: unknown) => Buffer) {
    this.#fill = fill;
    this.#binary = findServer({ ...process.env, ...env });
    this.#responders = responders;
    this.#directory = mkdtempSync(join(tmpdir(), 'troupe-sim-nats-'));
    this.#cancelRemoval = removeAtEnd(this.#directory);
    this.stateDirectory = join(this.#directory, 'state');
    mkdirSync(this.stateDirectory);
    this.port = this.#start();
  }

  get isBusy(): boolean {
    return this.#process?.isBusy ?? false;
  }

  /** Shuts the server down after `drained`, and starts it on the same store. New connections wait for `restore`. */
  restart(drained: Promise<unknown>, restore: () => Promise<void>): void {
    this.port = drained.then(async () => {
      this.#process!.interrupt();
      await poll(this.#polling, undefined, () => this.#process!.ending);
      await this.#process!.kill();
      const port = await this.#start();
      await restore();
      return port;
    });
    // The run gets the error when it next waits for the port.
    this.port.catch(() => undefined);
  }

  publish(message: Message, onReply?: (reply: Message) => void): void {
    const reply = onReply && `${INBOX}.${++this.#requests}`;
    if (reply) this.#waiting.set(reply, onReply);
    this.#socket!.write(encode({ ...message, reply }));
  }

  /** Sends a request that the server itself answers. Errors: `SETUP` if it does not. */
  request<T>(subject: string, body?: unknown, head = ''): Promise<Partial<T> & ApiReply> {
    return new Promise((resolve, reject) => {
      const timer = setTimeout(() => reject(this.#failure(`did not answer ${subject}`)), TIMEOUT_MS);
      this.publish({ subject, head, data: payloadOf(body) }, ({ data }) => {
        clearTimeout(timer);
        resolve((jsonOf(data) ?? { error: { description: 'no responders' } }) as Partial<T> & ApiReply);
      });
    });
  }

  async close(): Promise<void> {
    await this.port.catch(() => undefined);
    this.#socket?.destroy();
    await this.#process?.kill();
    rmSync(this.#directory, { recursive: true, force: true, maxRetries: 3 });
    this.#cancelRemoval();
  }

  async #start(): Promise<number> {
    const command = [this.#binary, '-js', '-sd', this.#directory, '-a', LOOPBACK, '-p', '-1'];
    const server = new ProgramProcess({ command });
    this.#process = server;
    const listening = (): string | undefined =>
      /client connections on [\d.]+:(\d+)\s/.exec(server.output)?.[1];
    const port = Number(await poll(this.#polling, undefined, () => server.ending ?? listening()));
    if (!port) throw this.#failure(server.ending ?? 'did not start');
    const read = frameReader();
    const socket = connect(port, LOOPBACK).setNoDelay();
    this.#socket = socket;
    socket.on('error', () => socket.destroy());
    socket.on('data', (chunk: Buffer) => {
      for (const frame of read(chunk)) this.#receive(frame);
    });
    socket.write(`CONNECT {"verbose":false,"headers":true,"no_responders":true}\r\nSUB ${INBOX}.* inbox\r\n`);
    for (const [index, { subject }] of this.#responders.entries())
      socket.write(`SUB ${subject} ${index}\r\n`);
    await this.request('$JS.API.INFO');
    return port;
  }

  #receive({ op, message }: Frame): void {
    if (op === 'PING') this.#socket!.write('PONG\r\n');
    if (message?.sid === 'inbox') {
      this.#waiting.get(message.subject)?.(message);
      this.#waiting.delete(message.subject);
    } else if (message?.reply) {
      const { data } = this.#responders[Number(message.sid)]!;
      this.publish({ subject: message.reply, head: '', data: this.#fill(data) });
    }
  }

  #failure(problem: string): TroupeError {
    return new TroupeError(
      'SETUP',
      `nats-server ${problem}. Its last output:\n${this.#process?.output.trim()}`,
    );
  }
}
