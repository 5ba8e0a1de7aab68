// The processes that the user runs: a service, and a NATS server of their own.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync } from 'node:fs';
import { join } from 'node:path';

export class Child {
  protected readonly process: ChildProcess;
  protected readonly exited: Promise<unknown>;

  constructor(log: string, program: string, args: string[]) {
    const output = openSync(log, 'a');
    this.process = spawn(program, args, { stdio: ['ignore', output, output, 'ipc'] });
    closeSync(output);
    this.exited = once(this.process, 'exit');
  }

  async end(signal: NodeJS.Signals): Promise<void> {
    this.process.kill(signal);
    await this.exited;
  }
}

export class Service extends Child {
  readonly #waiting = new Map<unknown, (reply: any) => void>();
  readonly started: Promise<unknown>;
  #calls = 0;

  constructor(log: string, checkout: string, nats: object) {
    super(log, process.execPath, [join(import.meta.dirname, 'service.mjs'), checkout, JSON.stringify(nats)]);
    this.process.on('message', (reply: any) => this.#waiting.get(reply.call)!(reply));
    this.started = this.#replyTo('start');
  }

  /** Calls a method of an actor's handle. */
  call(kind: string, id: string, method: string, ...args: unknown[]): Promise<any> {
    const call = `${method} of ${kind} ${id} (call ${++this.#calls})`;
    this.process.send({ call, kind, id, method, args }, () => {});
    return this.#replyTo(call);
  }

  async #replyTo(call: string) {
    const { value, error } = await Promise.race([
      new Promise<any>((resolve) => this.#waiting.set(call, resolve)),
      this.exited.then(() => ({ error: 'the service has exited' })),
    ]);
    this.#waiting.delete(call);
    if (error) throw new Error(`${call}: ${error}`);
    return value;
  }
}
