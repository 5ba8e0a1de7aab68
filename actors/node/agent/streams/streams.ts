// The streaming verbs of a node: logs, exec, attach and portforward. The work stops when its stream ends, and a stream
// ends when its container or sandbox does.
import { decode } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { AttachRequest, ExecRequest } from '../../../../schemas/protocols/node.ts';
import type { Process } from '../../ports/runtime.ts';
import { readAttach, readExec, readPortForward } from '../api/events.ts';
import type { LogStreams } from '../logs/logs.ts';
import type { Roster } from '../pod/roster.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';
import { pumpConnection } from './connection.ts';
import type { StreamDesk } from './desk.ts';
import { pumpProcess } from './process.ts';
import { endOfContainer, endOfSandbox, findPod, runningId, sandboxId } from './targets.ts';

/** After a container exits, the time that the runtime gets to end the stream with its own result. */
const OWN_END_MS = 2_000;

export interface NodeStreamsOptions {
  readonly node: NodeScope;
  readonly roster: Roster;
  readonly desk: StreamDesk;
  readonly logs: LogStreams;
}

export class NodeStreams {
  private readonly options: NodeStreamsOptions;

  constructor(options: NodeStreamsOptions) {
    this.options = options;
  }

  /** Returns true for a streaming verb, and replies asynchronously. Never throws. */
  answer(verb: string, message: Message): boolean {
    const { desk, logs, node } = this.options;
    const { execStreams, attachStreams, portForwardStreams } = node.limits;
    switch (verb) {
      case 'logs':
        logs.answer(message);
        return true;
      case 'exec':
        desk.serve(message, { verb, what: 'commands', most: execStreams }, (stream) =>
          this.exec(message, stream),
        );
        return true;
      case 'attach': {
        const counter = { verb, what: 'attached readers', most: attachStreams } as const;
        desk.serve(message, counter, (stream) => this.attach(message, stream));
        return true;
      }
      case 'portforward': {
        const counter = { verb, what: 'forwarded connections', most: portForwardStreams } as const;
        desk.serve(message, counter, (stream) => this.portForward(message, stream));
        return true;
      }
      default:
        return false;
    }
  }

  private async exec(message: Message, stream: ByteStream): Promise<unknown> {
    const request = readExec(decode(message.data));
    if (request.command.length === 0) {
      throw new TroupeError('BAD_REQUEST', 'you must specify at least one command for the container');
    }
    const { command } = request;
    return this.process(request, stream, (containerId) =>
      this.options.node.runtime.call((runtime) =>
        runtime.exec({ ...wantedOf(request), containerId, command }),
      ),
    );
  }

  private async attach(message: Message, stream: ByteStream): Promise<unknown> {
    const request = readAttach(decode(message.data));
    return this.process(request, stream, (containerId) =>
      this.options.node.runtime.call((runtime) => runtime.attach({ ...wantedOf(request), containerId })),
    );
  }

  private async process(
    request: AttachRequest,
    stream: ByteStream,
    start: (containerId: string) => Promise<Process>,
  ): Promise<unknown> {
    const worker = findPod(this.options.roster, request);
    const id = runningId(worker, request.container);
    const process = await start(id);
    const stop = this.endsWith(worker, stream, () => endOfContainer(worker, request.container, id));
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
    const worker = findPod(this.options.roster, request);
    const id = sandboxId(worker);
    const { node } = this.options;
    const connection = await node.runtime.call((runtime) => runtime.portForward(id, request.port));
    const stop = this.endsWith(worker, stream, () => endOfSandbox(worker, id));
    try {
      stream.accept();
      return await pumpConnection(stream, connection, node.clock);
    } finally {
      stop();
      connection.close();
    }
  }

  /**
   * Fails the stream once `why` returns a reason, unless the stream ends by itself shortly after. Returns a function
   * that stops watching.
   */
  private endsWith(worker: PodWorker, stream: ByteStream, why: () => string | undefined): () => void {
    const { clock } = this.options.node;
    const over = new AbortController();
    const look = () => {
      const reason = why();
      if (reason === undefined) return;
      worker.listeners.delete(look);
      void clock.sleep(OWN_END_MS, over.signal).then(() => {
        if (!over.signal.aborted) stream.fail(new TroupeError('NOT_FOUND', reason));
      });
    };
    worker.listeners.add(look);
    look();
    return () => {
      worker.listeners.delete(look);
      over.abort();
    };
  }
}

function wantedOf({ stdin = false, tty = false }: AttachRequest | ExecRequest) {
  return { stdin, tty, stdout: true, stderr: !tty };
}
