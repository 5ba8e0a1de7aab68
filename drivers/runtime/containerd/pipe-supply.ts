// Creates named pipes in batches. Node.js has no call for that, and each start of mkfifo blocks this process for a
// time that grows with its memory. The spare pipes stay in the directory of the container that needed the batch, so
// containerd removes them with it. Each pipe is used once.

import { randomBytes } from 'node:crypto';
import { rename } from 'node:fs/promises';
import path from 'node:path';
import { serialQueue } from '../../../messaging/serial-queue.ts';
import { runProgram } from '../../../messaging/system/programs.ts';

const BATCH = 32;

export class PipeSupply {
  readonly #run: typeof runProgram;
  #spare: string[] = [];
  readonly #inTurn = serialQueue();

  constructor(run: typeof runProgram = runProgram) {
    this.#run = run;
  }

  /** Resolves to the path of an unused pipe in `directory`. The caller removes it. */
  take(directory: string): Promise<string> {
    return this.#inTurn(async () => (await this.#moveSpare(directory)) ?? this.#create(directory));
  }

  /** Undefined if no pipe is left, or if either directory is gone. */
  async #moveSpare(directory: string): Promise<string | undefined> {
    const spare = this.#spare.at(-1);
    if (spare === undefined) return undefined;
    const pipe = path.join(directory, path.basename(spare));
    try {
      await rename(spare, pipe);
    } catch {
      return undefined;
    }
    this.#spare.pop();
    return pipe;
  }

  async #create(directory: string): Promise<string> {
    const prefix = path.join(directory, `troupe-${randomBytes(8).toString('hex')}`);
    const pipes = Array.from({ length: BATCH }, (_, at) => `${prefix}-${at}`);
    const { exitCode, stderr } = await this.#run('mkfifo', ['-m', '600', ...pipes]);
    if (exitCode !== 0) throw new Error(`cannot create its pipes on the node: ${stderr.split('\n')[0]}`);
    this.#spare = pipes;
    return pipes.pop()!;
  }
}
