// Runs simulation tasks on worker threads, which start when they are first needed.
import { once, setMaxListeners } from 'node:events';
import { Worker } from 'node:worker_threads';
import type { SimResult } from '../../lab/engine/result.ts';
import { packageFile } from '../../messaging/system/package-files.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Io } from '../io.ts';
import type { Task, TaskReply } from './sim-worker.ts';

type RunTask = (task: Task) => Promise<SimResult>;

export class WorkerPool implements AsyncDisposable {
  readonly #size: number;
  readonly #modules: readonly string[];
  readonly #io: Io;
  readonly #workers: Worker[] = [];
  readonly #failed = new AbortController();

  constructor(size: number, modules: readonly string[], io: Io) {
    this.#size = size;
    this.#modules = modules;
    this.#io = io;
    setMaxListeners(0, this.#failed.signal);
    io.signal.addEventListener('abort', () => this.#failed.abort(io.signal.reason));
  }

  /** Resolves to the results in the order of the items. Rejects at the first error, or on Ctrl-C. */
  async map<Item, Result>(
    items: readonly Item[],
    work: (item: Item, run: RunTask) => Promise<Result>,
    maxWorkers = this.#size,
  ): Promise<Result[]> {
    this.#io.signal.throwIfAborted();
    const results: Result[] = [];
    const queue = items.entries();
    const drain = async (_: unknown, slot: number): Promise<void> => {
      for (const [index, item] of queue) results[index] = await work(item, (task) => this.#run(slot, task));
    };
    await Promise.all(Array.from({ length: Math.min(this.#size, maxWorkers) }, drain));
    return results;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#workers.map((worker) => worker.terminate()));
  }

  async #run(slot: number, task: Task): Promise<SimResult> {
    this.#workers[slot] ??= this.#start();
    const worker = this.#workers[slot];
    const { signal } = this.#failed;
    worker.postMessage(task);
    const [reply] = (await once(worker, 'message', { signal }).catch(() =>
      Promise.reject(signal.reason),
    )) as [TaskReply];
    if ('result' in reply) return reply.result;
    const { code, message, details } = reply.error;
    throw code ? new TroupeError(code, message, { details }) : new Error(message);
  }

  #start(): Worker {
    const worker = new Worker(packageFile('dist/bin/sim-worker.js'), {
      workerData: this.#modules,
      stdout: true,
      // Simulations allocate many short-lived objects.
      resourceLimits: { maxYoungGenerationSizeMb: 96 },
    });
    // Redirects the output of the user's code to stderr, because stdout is reserved for the report.
    worker.stdout.setEncoding('utf8').on('data', (text: string) => this.#io.stderr.write(text));
    const fail = (reason: string): void => this.#failed.abort(new Error(`a simulation worker ${reason}`));
    worker.on('error', (error) => fail(`failed: ${error?.stack ?? error}`));
    worker.on('exit', (code) => fail(`exited with code ${code}`));
    return worker;
  }
}
