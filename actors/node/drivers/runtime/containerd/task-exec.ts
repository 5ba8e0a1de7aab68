// Runs a command through containerd's task service, with pipes of its own. containerd's CRI streaming server cannot
// carry input reliably: it ends the input when the command closes an output, as `cat > FILE` does
// (containerd/containerd#13934), and it reports no exit code while input is left unread.
//
// The command gets the process spec of its container, as it does through the CRI, and so the same user, capabilities
// and environment. Its pipes are beside the container's own, where the shim sees them. containerd removes them
// with the container if the agent is killed.
import { randomBytes } from 'node:crypto';
import { unlink } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { constants } from 'node:os';
import path from 'node:path';
import type { Clock } from '../../../../../messaging/ports.ts';
import { poll } from '../../../../../messaging/retry.ts';
import type { ExecRequest, Process, TerminalSize } from '../../../ports/runtime.ts';
import { type Call, DEADLINE_MS } from '../cri/cri-call.ts';
import { runtimeError } from '../cri/cri-errors.ts';
import type { Wire } from '../cri/cri-shapes.ts';
import { commandProcess, type ProcessIdentity, terminateTree } from '../cri/exec-processes.ts';
import { processPolling } from '../processes.ts';
import type { PipeSupply } from './pipe-supply.ts';
import { type InputPipe, openInput, openOutput, type TaskPipes } from './task-pipes.ts';

const PROCESS_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/Process';
/** RLIM_INFINITY, and the number that `JSON.parse` rounds it to, which containerd would refuse. */
const UNLIMITED = { exact: '18446744073709551615', rounded: /(?<="(?:hard|soft)":)18446744073709552000/g };

export interface TaskContainer {
  readonly initPid: number;
  /** The `process` of its OCI runtime spec. */
  readonly spec: Wire;
  readonly pipes: TaskPipes;
  readonly supply: PipeSupply;
}

type Output = 'stdout' | 'stderr';

/** If the command cannot start, its outputs are empty and `exited` rejects. */
export function execInTask(
  tasks: Call,
  clock: Clock,
  container: TaskContainer,
  request: ExecRequest,
): Process {
  const command = new TaskCommand(tasks, clock, container, request);
  return {
    stdout: command.read('stdout'),
    stderr: command.read('stderr'),
    exited: command.exited,
    write: async (bytes) => (await command.input())?.write(bytes),
    // A terminal has no end of input: the shim would hang it up, and unread output would be lost.
    endInput: async () => (request.tty ? undefined : (await command.input())?.end()),
    resize: (size) => command.resize(size),
    close: () => command.close(failure('the streams were closed before the command exited')),
  };
}

class TaskCommand {
  readonly exited: Promise<number>;
  readonly #tasks: Call;
  readonly #clock: Clock;
  readonly #request: ExecRequest;
  readonly #id: { readonly containerId: string; readonly execId: string };
  /** Resolves when the command has started, or has failed to. */
  readonly #started: Promise<void>;
  readonly #outputs: Partial<Record<Output, Socket>> = {};
  readonly #paths: Record<string, string> = {};
  readonly #waiting = new AbortController();
  #resolve!: (exitCode: number) => void;
  #reject!: (error: unknown) => void;
  #resized: Promise<unknown>;
  #input: InputPipe | undefined;
  #process: ProcessIdentity | undefined;
  #hasStarted = false;
  #hasExited = false;
  #isClosed = false;

  constructor(tasks: Call, clock: Clock, container: TaskContainer, request: ExecRequest) {
    this.#tasks = tasks;
    this.#clock = clock;
    this.#request = request;
    this.#id = { containerId: request.containerId, execId: randomBytes(32).toString('hex') };
    this.exited = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.exited.catch(() => {});
    this.#started = this.#start(container).catch((error: Error) =>
      this.close(failure(`failed to exec in container: ${error.message}`)),
    );
    this.#resized = this.#started;
  }

  async *read(output: Output): AsyncGenerator<Uint8Array> {
    await this.#started;
    try {
      if (this.#request[output]) yield* this.#outputs[output] ?? [];
    } catch (error) {
      if (!this.#isClosed) throw error;
    }
  }

  async input(): Promise<InputPipe | undefined> {
    await this.#started;
    return this.#input;
  }

  resize({ columns: width, rows: height }: TerminalSize): void {
    if (!this.#request.tty) return;
    const resize = () => this.#tasks('ResizePty', { ...this.#id, width, height });
    this.#resized = this.#resized.then(resize).catch(() => {});
  }

  /** `reason` is the result of a command that has not exited. */
  close(reason?: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#reject(reason);
    this.#started.then(() => this.#release()).catch(() => {});
  }

  async #start({ initPid, spec, pipes, supply }: TaskContainer): Promise<void> {
    const { command: args, tty: terminal } = this.#request;
    const paths = await this.#createPipes(supply, path.dirname(path.dirname(pipes.stdout)));
    const env = terminal ? withTerm(spec.env) : spec.env;
    const json = JSON.stringify({ ...spec, args, terminal, env }).replace(UNLIMITED.rounded, UNLIMITED.exact);
    const process = { typeUrl: PROCESS_TYPE, value: Buffer.from(json) };
    await this.#tasks('Exec', { ...this.#id, ...paths, terminal, spec: process });
    if (this.#isClosed) return;
    const exit = this.#tasks('Wait', this.#id, { deadlineMs: Infinity, signal: this.#waiting.signal });
    exit.catch(() => {});
    const { pid } = await this.#tasks('Start', this.#id);
    this.#hasStarted = true;
    this.#process = commandProcess(initPid, pid);
    exit.then(
      ({ exitStatus }) => {
        this.#hasExited = true;
        this.#resolve(exitStatus);
        this.#closeIfDone();
      },
      (error: unknown) => this.close(error),
    );
    if (paths.stdin) await this.#openInput(paths.stdin);
  }

  async #createPipes(supply: PipeSupply, directory: string): Promise<Record<string, string>> {
    const { stdin, tty } = this.#request;
    const paths = this.#paths;
    const outputs: Output[] = tty ? ['stdout'] : ['stdout', 'stderr'];
    const names = stdin ? ['stdin', ...outputs] : outputs;
    for (const name of names) paths[name] = await supply.take(directory);
    for (const name of outputs) {
      const pipe = openOutput(paths[name]!).on('close', () => this.#closeIfDone());
      if (!this.#request[name]) pipe.resume();
      this.#outputs[name] = pipe;
    }
    return paths;
  }

  async #openInput(pipe: string): Promise<void> {
    // The shim opens its end in the background.
    const isDone = await poll(processPolling(this.#clock, DEADLINE_MS.read), undefined, () => {
      this.#input = openInput(pipe);
      return this.#input !== undefined || this.#hasExited || this.#isClosed;
    });
    if (!isDone) throw new Error('the shim did not open the input of the command');
    // The shim is a writer too. Without it, the input ends when this process closes the pipe or exits.
    await this.#tasks('CloseIO', { ...this.#id, stdin: true }).catch((error: unknown) => {
      if (!this.#hasExited) throw error;
    });
  }

  /** A child of the command can keep the outputs open after it has exited. */
  #closeIfDone(): void {
    if (this.#hasExited && Object.values(this.#outputs).every((pipe) => pipe.destroyed)) this.close();
  }

  async #release(): Promise<void> {
    this.#waiting.abort();
    for (const pipe of Object.values(this.#outputs)) pipe.destroy();
    // The input stays open meanwhile, so that the command does not take a part of it for the whole.
    if (this.#hasStarted && !this.#hasExited) await this.#terminate().catch(() => {});
    this.#input?.destroy();
    await this.#tasks('DeleteProcess', this.#id).catch(() => {});
    await Promise.all(Object.values(this.#paths).map((pipe) => unlink(pipe)));
  }

  async #terminate(): Promise<void> {
    await terminateTree(this.#process, this.#clock);
    // With a runtime such as gVisor or Kata, the command is not a process of this kernel.
    await this.#tasks('Kill', { ...this.#id, signal: constants.signals.SIGKILL }).catch(() => {});
    await this.#tasks('Wait', this.#id);
  }
}

function withTerm(env: readonly string[] = []): string[] {
  return [...env.filter((variable) => !variable.startsWith('TERM=')), 'TERM=xterm'];
}

function failure(message: string): Error {
  return runtimeError('Exec', { message });
}
