// The streaming verbs of a node: logs, exec, attach, portforward and import. The work stops when its stream ends, and a
// stream ends when its container or sandbox does.

import { decode, HEADER } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { ABORTED } from '../../../../messaging/shared-abort.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { AttachRequest, ExecRequest } from '../../../../schemas/protocols/node.ts';
import type { Process } from '../../ports/runtime.ts';
import { readAttach, readExec, readImport, readPortForward } from '../api/events.ts';
import { importImages } from '../images/import.ts';
import type { LogStreams } from '../logs/logs.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';
import type { StreamAcceptor } from './acceptor.ts';
import { pumpConnection } from './connection.ts';
import { LeftoverCommands } from './leftover-commands.ts';
import { pumpProcess } from './process.ts';
import {
  containerEndReason,
  findPod,
  type PodTarget,
  requireContainerId,
  sandboxEndReason,
  sandboxId,
} from './targets.ts';

/** After a container exits, the time that the runtime gets to end the stream with its own result. */
const EXIT_WAIT_MS = 2_000;
const IMPORT_STREAMS = 4;

export interface NodeStreamsOptions {
  readonly node: NodeScope;
  readonly podWorkers: PodWorkers;
  readonly acceptor: StreamAcceptor;
  readonly logs: LogStreams;
}

export class NodeStreams {
  private readonly options: NodeStreamsOptions;
  private readonly leftovers: LeftoverCommands;

  constructor(options: NodeStreamsOptions) {
    this.options = options;
    this.leftovers = new LeftoverCommands(options.node, options.podWorkers);
    void this.leftovers.endAll();
  }

  /** Returns true for a streaming verb, and replies asynchronously. Never throws. */
  handle(verb: string, message: Message): boolean {
    const { acceptor, logs, node } = this.options;
    const { execStreams, attachStreams, portForwardStreams } = node.limits;
    switch (verb) {
      case 'logs':
        logs.handle(message);
        return true;
      case 'exec':
        acceptor.serve(
          message,
          { verb, what: 'commands', maxOpen: execStreams, pod: this.podOf(message) },
          (stream) => this.exec(message, stream),
        );
        return true;
      case 'attach': {
        const quota = {
          verb,
          what: 'attached readers',
          maxOpen: attachStreams,
          pod: this.podOf(message),
        } as const;
        acceptor.serve(message, quota, (stream) => this.attach(message, stream));
        return true;
      }
      case 'portforward': {
        const quota = {
          verb,
          what: 'forwarded connections',
          maxOpen: portForwardStreams,
          pod: this.podOf(message),
        } as const;
        acceptor.serve(message, quota, (stream) => this.portForward(message, stream));
        return true;
      }
      case 'import':
        acceptor.serve(message, { verb, what: 'image imports', maxOpen: IMPORT_STREAMS }, async (stream) =>
          importImages(node, readImport(decode(message.data)), stream),
        );
        return true;
      default:
        return false;
    }
  }

  /** Undefined for an invalid request, which its handler rejects. */
  private podOf(message: Message): string | undefined {
    try {
      return findPod(this.options.podWorkers, decode(message.data) as PodTarget).uid;
    } catch {
      return undefined;
    }
  }

  private async exec(message: Message, stream: ByteStream): Promise<unknown> {
    const request = readExec(decode(message.data));
    if (request.command.length === 0) {
      throw new TroupeError('BAD_REQUEST', 'you must specify at least one command for the container');
    }
    const { command } = request;
    const { node } = this.options;
    const timeoutMs = timeoutOf(message);
    return this.process(request, stream, async (containerId) => {
      await this.leftovers.endIn(containerId);
      const process = await node.runtime.call((runtime) =>
        runtime.exec({ ...stdioOf(request), containerId, command, endsWithOutputs: timeoutMs !== undefined }),
      );
      if (timeoutMs !== undefined) {
        void node.clock.sleep(timeoutMs, stream.signal).then(() => {
          if (stream.signal.aborted) return;
          stream.fail(new TroupeError('TIMEOUT', `the command did not end within ${timeoutMs} ms`));
        });
      }
      return process;
    });
  }

  private async attach(message: Message, stream: ByteStream): Promise<unknown> {
    const request = readAttach(decode(message.data));
    return this.process(request, stream, (containerId) =>
      this.options.node.runtime.call((runtime) => runtime.attach({ ...stdioOf(request), containerId })),
    );
  }

  private async process(
    request: AttachRequest,
    stream: ByteStream,
    start: (containerId: string) => Promise<Process>,
  ): Promise<unknown> {
    const worker = findPod(this.options.podWorkers, request);
    const id = requireContainerId(worker, request.container);
    const process = await start(id);
    const stop = this.failWhenGone(worker, stream, () => containerEndReason(worker, request.container, id));
    try {
      stream.accept();
      return await pumpProcess(stream, process);
    } finally {
      stop();
      process.close();
    }
  }

  private async portForward(message: Message, stream: ByteStream): Promise<unknown> {
    const request = readPortForward(decode(message.data));
    const worker = findPod(this.options.podWorkers, request);
    const id = sandboxId(worker);
    const { node } = this.options;
    const { podIP } = worker.status();
    const dial = dialOf(message);
    const connection = await node.runtime.call((runtime) =>
      runtime.portForward(id, request.port, podIP, dial),
    );
    const stop = this.failWhenGone(worker, stream, () => sandboxEndReason(worker, id));
    try {
      stream.accept();
      return await pumpConnection(stream, connection, node.clock);
    } finally {
      stop();
      connection.close();
    }
  }

  /**
   * Fails the stream once `endReason` returns a reason, unless the stream ends by itself shortly after. Returns a
   * function that stops watching.
   */
  private failWhenGone(
    worker: PodWorker,
    stream: ByteStream,
    endReason: () => string | undefined,
  ): () => void {
    const { clock } = this.options.node;
    const done = new AbortController();
    const check = () => {
      const reason = endReason();
      if (reason === undefined) return;
      worker.listeners.delete(check);
      void clock.sleep(EXIT_WAIT_MS, done.signal).then(() => {
        if (!done.signal.aborted) stream.fail(new TroupeError('NOT_FOUND', reason));
      });
    };
    worker.listeners.add(check);
    check();
    return () => {
      worker.listeners.delete(check);
      done.abort(ABORTED);
    };
  }
}

function dialOf({ headers }: Message): 'address' | undefined {
  const text = headers[HEADER.dial];
  if (text === undefined || text === 'address') return text;
  throw new TroupeError('BAD_REQUEST', `${HEADER.dial}: must be "address"`);
}

function timeoutOf({ headers }: Message): number | undefined {
  const text = headers[HEADER.commandTimeout];
  if (text === undefined) return undefined;
  if (Number(text) > 0) return Number(text);
  throw new TroupeError('BAD_REQUEST', `${HEADER.commandTimeout}: must be a positive number of milliseconds`);
}

function stdioOf({ stdin = false, tty = false }: AttachRequest | ExecRequest) {
  return { stdin, tty, stdout: true, stderr: !tty };
}
