// The `logs` verb: streams a container's log in bounded chunks until the log ends, the client disconnects or the
// container exits. Files are read no faster than the client consumes them.
import { decode } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import { Semaphore } from '../../../../messaging/semaphore.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { LogsRequest } from '../../../../schemas/protocols/node.ts';
import { parseTimestamp } from '../../../../schemas/time.ts';
import { readLogs } from '../api/events.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import type { PodWorker } from '../pod/worker.ts';
import type { NodeScope } from '../scope.ts';
import type { StreamAcceptor } from '../streams/acceptor.ts';
import { findPod } from '../streams/targets.ts';
import type { LogFormat } from './log-lines.ts';
import { LogReader } from './log-reader.ts';
import type { LogRotationState } from './log-rotation.ts';
import {
  followingMove,
  type LogFiles,
  type LogSource,
  resolveKeptSource,
  resolveLogSource,
} from './log-source.ts';

/** Half of Node.js' threads for file I/O, so that the files of starting pods do not wait behind hundreds of logs. */
const PARALLEL_READS = 2;

export class LogStreams {
  private readonly reads = new Semaphore(PARALLEL_READS);
  private readonly node: NodeScope;
  private readonly podWorkers: PodWorkers;
  private readonly acceptor: StreamAcceptor;
  private readonly rotation: LogRotationState;

  constructor(node: NodeScope, podWorkers: PodWorkers, acceptor: StreamAcceptor, rotation: LogRotationState) {
    this.node = node;
    this.podWorkers = podWorkers;
    this.acceptor = acceptor;
    this.rotation = rotation;
  }

  /** Serves a request with a stream. Never throws. */
  handle(message: Message): void {
    const quota = { verb: 'logs' as const, what: 'log streams', maxOpen: this.node.limits.logStreams };
    this.acceptor.serve(message, quota, (stream) => this.stream(message, stream));
  }

  private async stream(message: Message, stream: ByteStream): Promise<void> {
    const request = readLogs(decode(message.data));
    const { worker, source, files } = await this.locate(request);
    const format = parseLogFormat(request, this.node.clock.now());
    const sender = { send: (bytes: Uint8Array) => stream.write('log', bytes) };
    const { limits, keptLogs } = this.node;
    const { reads, rotation: rotations } = this;
    const reader = new LogReader({ files, reads, limits, rotations, source, format, sender });
    stream.accept();
    await reader.seekTail(request.tailLines);
    if (request.follow && worker) await reader.follow(worker, stream.signal);
    else await reader.read(stream.signal);
    // A log that was cut short must not look complete.
    if (!worker && !keptLogs.has(request.kept!.uid)) throw notKept(request.kept!.name);
    if (worker?.hasRemovedContainers && !keptLogs.has(worker.uid))
      throw new TroupeError('GONE', `the log of pod "${worker.pod.metadata.name}" was removed`);
    if (request.run !== undefined && worker?.isDetached && !worker.isGone)
      throw new TroupeError('UNAVAILABLE', `node "${this.node.node}" has stopped following the log`);
  }

  private async locate(
    request: LogsRequest,
  ): Promise<{ worker?: PodWorker; source: LogSource; files: LogFiles }> {
    const running = async (worker: PodWorker) => {
      const isKept = worker.hasRemovedContainers && !!(await this.node.keptLogs.find(worker.uid));
      const source = resolveLogSource(worker, request, isKept);
      return { worker, source, files: followingMove(this.node, worker) };
    };
    if (!request.kept) return running(findPod(this.podWorkers, request));
    const { namespaceUid, name, uid } = request.kept;
    const record = await this.node.keptLogs.find(uid);
    if (record?.namespaceUid === namespaceUid && record.pod.name === name)
      return { source: resolveKeptSource(record.pod, request), files: this.node.files };
    // A pod that was deleted by force may still be terminating.
    const worker = this.podWorkers.worker(uid);
    const isSame =
      worker?.checkpoint.origin?.namespaceUid === namespaceUid && worker.pod.metadata.name === name;
    if (isSame && !worker.isGone) return running(worker);
    throw notKept(name);
  }
}

function notKept(pod: string): TroupeError {
  return new TroupeError('NOT_FOUND', `the log of the deleted pod "${pod}" is not kept`);
}

/** Minimum values, as in Kubernetes. */
const MINIMUMS = { tailLines: 0, limitBytes: 1, sinceSeconds: 0, run: 0 } as const;

function parseLogFormat(request: LogsRequest, now: number): LogFormat {
  const { timestamps = false, limitBytes, sinceTime, sinceSeconds } = request;
  for (const [field, minimum] of Object.entries(MINIMUMS)) {
    const value = request[field as keyof typeof MINIMUMS];
    if (value === undefined || value >= minimum) continue;
    throw new TroupeError('INVALID', `${field}: Invalid value: ${value}: must be at least ${minimum}`);
  }
  const sinceMs = sinceTime ? parseTimestamp(sinceTime) : undefined;
  if (sinceTime && sinceMs === undefined) {
    throw new TroupeError(
      'BAD_REQUEST',
      `sinceTime: Invalid value: "${sinceTime}": must be an RFC 3339 time`,
    );
  }
  return {
    timestamps,
    limitBytes,
    // The container can write more lines after the start of the tail was found.
    limitLines: request.follow ? undefined : request.tailLines,
    sinceMs: sinceSeconds === undefined ? sinceMs : now - sinceSeconds * 1_000,
  };
}
