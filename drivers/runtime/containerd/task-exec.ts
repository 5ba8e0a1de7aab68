// Runs a command through containerd's task service, with pipes of its own. containerd's CRI streaming server cannot
// carry input reliably: it ends the input when the command closes an output, as `cat > FILE` does
// (containerd/containerd#13934), and it reports no exit code while input is left unread.
//
// The command gets the process spec of its container, as it does through the CRI, and so the same user, capabilities
// and environment.
import { randomBytes } from 'node:crypto';
import { rename } from 'node:fs/promises';
import type { Socket } from 'node:net';
import type { ExecRequest, Process, TerminalSize } from '../../../actors/node/ports/runtime.ts';
import { poll } from '../../../messaging/retry.ts';
import { keyedSerialQueue, type SerialQueue } from '../../../messaging/serial-queue.ts';
import { processPolling } from '../../../messaging/system/processes.ts';
import { canMark, markOf } from '../cri/command-kill.ts';
import type { ProcessIdentity } from '../cri/container-processes.ts';
import { DEADLINE_MS, ignoreRuntimeNotFound } from '../cri/cri-call.ts';
import { runtimeError } from '../cri/cri-errors.ts';
import type { Wire } from '../cri/cri-shapes.ts';
import { commandProcess, raiseOomScore } from '../cri/exec-processes.ts';
import {
  type CommandId,
  deleteCommand,
  killBackground,
  killCommand,
  type TaskServices,
} from './command-end.ts';
import { type Output, pipeDirectory, pipePath, recordedCommands } from './command-pipes.ts';
import { PipeSupply } from './pipe-supply.ts';
import { type InputPipe, openInput, openOutput, pipesOf, type TaskPipes } from './task-pipes.ts';

const PROCESS_TYPE = 'types.containerd.io/opencontainers/runtime-spec/1/Process';
/** RLIM_INFINITY, and the number that `JSON.parse` rounds it to, which containerd would refuse. */
const UNLIMITED = { exact: '18446744073709551615', rounded: /(?<="(?:hard|soft)":)18446744073709552000/g };
/**
 * The commands of one container that start at a time. While runc starts one, its threads and memory count against the
 * pod's limits.
 */
const CONCURRENT_STARTS = 4;

export interface TaskContainer {
  readonly initPid: number;
  /** The `process` of its OCI runtime spec. */
  readonly spec: Wire;
  readonly pipes: TaskPipes;
}

export class TaskCommands {
  readonly #services: TaskServices;
  readonly #supply = new PipeSupply();
  readonly #starts = keyedSerialQueue();
  #count = 0;

  constructor(services: TaskServices) {
    this.#services = services;
  }

  /** If the command cannot start, its outputs are empty and `exited` rejects. */
  exec(container: TaskContainer, request: ExecRequest): Process {
    const queue = `${request.containerId}/${this.#count++ % CONCURRENT_STARTS}`;
    const inTurn: SerialQueue = (start) => this.#starts(queue, start);
    return processOf(new TaskCommand(this.#services, container, request, this.#supply, inTurn), request);
  }

  /** Resolves when the container's recorded commands are killed. Their outputs are discarded from then on. */
  async endAll(containerId: string): Promise<void> {
    const services = this.#services;
    const main = await pipesOf(services.tasks, containerId);
    if (!main) return;
    const directory = pipeDirectory(main);
    const end = async (id: CommandId) => {
      let killed: Promise<void> | undefined;
      await ignoreRuntimeNotFound(
        services.tasks('Get', id).then(({ process: { pid, status } }) => {
          if (pid > 0 && status !== 'STOPPED')
            killed = killCommand(services, id, { initPid: main.pid, root: commandProcess(main.pid, pid) });
        }),
      );
      deleteCommand(services, id, { directory, unread: ['stdout', 'stderr'], killed }).catch(() => {});
      await killed;
    };
    await Promise.all((await recordedCommands(directory)).map((execId) => end({ containerId, execId })));
  }
}

function processOf(command: TaskCommand, request: ExecRequest): Process {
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
  readonly #services: TaskServices;
  readonly #directory: string;
  readonly #initPid: number;
  readonly #request: ExecRequest;
  readonly #id: CommandId;
  /** Resolves when the command has started, or has failed to. */
  readonly #started: Promise<void>;
  readonly #outputs: Partial<Record<Output, Socket>> = {};
  readonly #waiting = new AbortController();
  #resolve!: (exitCode: number) => void;
  #reject!: (error: unknown) => void;
  #resized: Promise<unknown>;
  #input: InputPipe | undefined;
  #process: ProcessIdentity | undefined;
  #hasStarted = false;
  #hasExited = false;
  #isClosed = false;

  constructor(
    services: TaskServices,
    container: TaskContainer,
    request: ExecRequest,
    supply: PipeSupply,
    inTurn: SerialQueue,
  ) {
    this.#services = services;
    this.#directory = pipeDirectory(container.pipes);
    this.#initPid = container.initPid;
    this.#request = request;
    this.#id = { containerId: request.containerId, execId: randomBytes(32).toString('hex') };
    this.exited = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.exited.catch(() => {});
    this.#started = inTurn(() => this.#start(container, supply)).catch((error: Error) =>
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
    const resize = () => this.#services.tasks('ResizePty', { ...this.#id, width, height });
    this.#resized = this.#resized.then(resize).catch(() => {});
  }

  /** `reason` is the result of a command that has not exited. */
  close(reason?: unknown): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#reject(reason);
    this.#started.then(() => this.#release()).catch(() => {});
  }

  async #start({ initPid, spec }: TaskContainer, supply: PipeSupply): Promise<void> {
    if (this.#isClosed) return;
    const { command: args, tty: terminal } = this.#request;
    const paths = await this.#createPipes(supply);
    const env = terminal ? withTerm(spec.env) : spec.env;
    // A daemon that was started from a terminal, such as tmux, is meant to outlast it.
    const rlimits = terminal || !canMark(initPid) ? spec.rlimits : withMark(spec.rlimits, this.#id.execId);
    const json = JSON.stringify({ ...spec, args, terminal, env, rlimits }).replace(
      UNLIMITED.rounded,
      UNLIMITED.exact,
    );
    const process = { typeUrl: PROCESS_TYPE, value: Buffer.from(json) };
    await this.#services.tasks('Exec', { ...this.#id, ...paths, terminal, spec: process });
    if (this.#isClosed) return;
    const exit = this.#services.tasks('Wait', this.#id, {
      deadlineMs: Infinity,
      signal: this.#waiting.signal,
    });
    exit.catch(() => {});
    const { pid } = await this.#services.tasks('Start', this.#id);
    this.#hasStarted = true;
    if (spec.oomScoreAdj !== undefined) raiseOomScore(initPid, pid, spec.oomScoreAdj);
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

  async #createPipes(supply: PipeSupply): Promise<Record<string, string>> {
    const { stdin, tty } = this.#request;
    const paths: Record<string, string> = {};
    const outputs: Output[] = tty ? ['stdout'] : ['stdout', 'stderr'];
    const names = stdin ? ['stdin' as const, ...outputs] : outputs;
    for (const name of names) {
      const pipe = pipePath(this.#directory, this.#id.execId, name);
      await rename(await supply.take(this.#directory), pipe);
      paths[name] = pipe;
    }
    for (const name of outputs) {
      const pipe = openOutput(paths[name]!).on('close', () => this.#closeIfDone());
      if (!this.#request[name]) pipe.resume();
      this.#outputs[name] = pipe;
    }
    return paths;
  }

  async #openInput(pipe: string): Promise<void> {
    // The shim opens its end in the background.
    const isDone = await poll(processPolling(this.#services.clock, DEADLINE_MS.read), undefined, () => {
      this.#input = openInput(pipe);
      return this.#input !== undefined || this.#hasExited || this.#isClosed;
    });
    if (!isDone) throw new Error('the shim did not open the input of the command');
    // The shim is a writer too. Without it, the input ends when this process closes the pipe or exits.
    await this.#services.tasks('CloseIO', { ...this.#id, stdin: true }).catch((error: unknown) => {
      if (!this.#hasExited) throw error;
    });
  }

  /** A child of the command can keep the outputs open after it has exited. */
  #closeIfDone(): void {
    if (this.#hasExited && Object.values(this.#outputs).every((pipe) => pipe.destroyed)) this.close();
  }

  async #release(): Promise<void> {
    this.#waiting.abort();
    const unread = (['stdout', 'stderr'] as const).filter(
      (name) => this.#outputs[name]?.readableEnded === false,
    );
    const killed = this.#kill(unread.length > 0);
    // This opens the outputs again before they are closed here, so they always have a reader.
    deleteCommand(this.#services, this.#id, { directory: this.#directory, unread, killed }).catch(() => {});
    for (const pipe of Object.values(this.#outputs)) pipe.destroy();
    // The input stays open meanwhile, so that the command does not take a part of it for the whole.
    await killed;
    this.#input?.destroy();
  }

  #kill(hasOpenOutput: boolean): Promise<void> | undefined {
    const initPid = this.#initPid;
    if (!this.#hasStarted) return undefined;
    if (!this.#hasExited) return killCommand(this.#services, this.#id, { initPid, root: this.#process });
    if (hasOpenOutput && this.#request.endsWithOutputs)
      return killBackground(this.#services, this.#id, initPid);
    return undefined;
  }
}

function withMark(rlimits: readonly Wire[] | undefined, execId: string): Wire[] {
  const others = (rlimits ?? []).filter(({ type }) => type !== 'RLIMIT_LOCKS');
  return [...others, { type: 'RLIMIT_LOCKS', soft: markOf(execId), hard: Number(UNLIMITED.exact) }];
}

function withTerm(env: readonly string[] = []): string[] {
  return [...env.filter((variable) => !variable.startsWith('TERM=')), 'TERM=xterm'];
}

function failure(message: string): Error {
  return runtimeError('Exec', { message });
}
