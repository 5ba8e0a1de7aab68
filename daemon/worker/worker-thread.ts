// Runs costly validations and YAML bodies on a worker thread, one at a time, with tenants taking turns. The thread
// starts with the first task and ends when it is idle, so a host that has no such work does not pay for its memory.
import { MessageChannel, type MessagePort, Worker } from 'node:worker_threads';
import { FairQueue } from '../../actors/flow-control/fair-queue.ts';
import type { Clock, TaskWorker, Timer } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { packageFile } from '../../messaging/system/package-files.ts';
import type { TaskCall } from '../../schemas/custom/costly.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { WorkerReply, WorkerRequest, WorkerSetup } from './protocol.ts';

const IDLE_MS = 60_000;
const MAX_WAIT_MS = 5_000;
/** The requests that wait here also count against the limits on request bodies. */
const QUEUES = { flowQueue: 256, levelQueue: 1_024 };
/** The schemas and policies that the thread keeps compiled. Each is at most one stored object. */
const SOURCES = 32;
const MAX_HEAP_MB = 512;

/** An idle thread does not keep the process alive. */
export function workerThread(clock: Clock = systemClock({ background: true })): TaskWorker {
  const queue = new FairQueue({
    clock,
    subject: 'costly validations are waiting',
    capacity: () => 1,
    lengths: () => QUEUES,
  });
  let thread: Thread | undefined;
  let idle: Timer | undefined;
  return {
    async run(call, tenant) {
      const release = await queue.acquire(tenant, 1, { maxWaitMs: MAX_WAIT_MS });
      idle?.cancel();
      try {
        if (!thread?.isRunning) thread = new Thread(packageFile('dist/bin/task-worker.js'));
        return await thread.run(call);
      } finally {
        idle = clock.after(IDLE_MS, () => thread?.terminate());
        release();
      }
    },
  };
}

class Thread {
  isRunning = true;
  private readonly worker: Worker;
  private readonly answers: MessagePort;
  private readonly hasAnswer = new Int32Array(new SharedArrayBuffer(4));
  /** The slot of each source that the thread has, least recently used first. */
  private readonly slots = new Map<object, number>();
  private current: { call: TaskCall; resolve(result: unknown): void; reject(error: Error): void } | undefined;

  constructor(file: string) {
    const { port1, port2 } = new MessageChannel();
    const workerData: WorkerSetup = { answers: port2, hasAnswer: this.hasAnswer };
    const resourceLimits = { maxOldGenerationSizeMb: MAX_HEAP_MB };
    this.answers = port1;
    this.worker = new Worker(file, { workerData, transferList: [port2], resourceLimits });
    this.worker.on('message', (reply: WorkerReply) => this.receive(reply));
    this.worker.on('error', (error) => this.fail(String(error)));
    this.worker.on('exit', (code) => this.fail(`it exited with code ${code}`));
  }

  run(call: TaskCall): Promise<unknown> {
    const { task, source, input } = call;
    const known = this.slots.get(source);
    const slot = known ?? this.freeSlot();
    this.slots.delete(source);
    this.slots.set(source, slot);
    const request: WorkerRequest = {
      task: task.name,
      slot,
      source: known === undefined ? source : undefined,
      input,
    };
    this.worker.ref();
    return new Promise((resolve, reject) => {
      this.current = { call, resolve, reject };
      this.attempt(() => this.worker.postMessage(request));
    }).finally(() => {
      this.current = undefined;
      this.worker.unref();
    });
  }

  terminate(): void {
    this.isRunning = false;
    this.slots.clear();
    this.answers.close();
    void this.worker.terminate();
  }

  private freeSlot(): number {
    if (this.slots.size < SOURCES) return this.slots.size;
    const [oldest, slot] = this.slots.entries().next().value!;
    this.slots.delete(oldest);
    return slot;
  }

  private receive(reply: WorkerReply): void {
    if ('result' in reply) this.current?.resolve(reply.result);
    else if ('question' in reply) this.answer(reply.question);
    else {
      const { code, message, details } = reply.error;
      this.current?.reject(new TroupeError(code, message, { details }));
    }
  }

  private answer(question: unknown): void {
    this.attempt(() => {
      this.answers.postMessage(this.current?.call.lookup?.(question as never));
      Atomics.store(this.hasAnswer, 0, 1);
      Atomics.notify(this.hasAnswer, 0);
    });
  }

  /** After a message that could not be sent, the state of the thread is unknown. */
  private attempt(send: () => void): void {
    try {
      send();
    } catch (error) {
      this.fail(String(error));
    }
  }

  private fail(reason: string): void {
    this.terminate();
    this.current?.reject(new TroupeError('UNAVAILABLE', `the host's worker thread failed: ${reason}`));
  }
}
