// The `logs` verb: streams a container's log in bounded chunks until the log ends, the client disconnects or the
// container exits. Files are read no faster than the client consumes them.
import { decode } from '../../../../messaging/envelope.ts';
import type { Message } from '../../../../messaging/ports.ts';
import type { ByteStream } from '../../../../messaging/stream/index.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { LogsRequest } from '../../../../schemas/protocols/node.ts';
import { parseTimestamp } from '../../../../schemas/time.ts';
import { readLogs } from '../api/events.ts';
import type { Roster } from '../pod/roster.ts';
import type { NodeScope } from '../scope.ts';
import type { StreamDesk } from '../streams/desk.ts';
import { findPod } from '../streams/targets.ts';
import type { LogFormat } from './log-lines.ts';
import { LogReader } from './log-reader.ts';
import type { LogNames } from './log-rotation.ts';
import { logSource } from './log-source.ts';

export class LogStreams {
  private readonly node: NodeScope;
  private readonly roster: Roster;
  private readonly desk: StreamDesk;
  private readonly names: LogNames;

  constructor(node: NodeScope, roster: Roster, desk: StreamDesk, names: LogNames) {
    this.node = node;
    this.roster = roster;
    this.desk = desk;
    this.names = names;
  }

  /** Serves a request with a stream. Never throws. */
  answer(message: Message): void {
    const counter = { verb: 'logs' as const, what: 'log streams', most: this.node.limits.logStreams };
    this.desk.serve(message, counter, (stream) => this.stream(message, stream));
  }

  private async stream(message: Message, stream: ByteStream): Promise<void> {
    const request = readLogs(decode(message.data));
    const worker = findPod(this.roster, request);
    const source = logSource(worker, request);
    const format = formatOf(request, this.node.clock.now());
    const sender = { send: (bytes: Uint8Array) => stream.write('log', bytes) };
    const { files, limits } = this.node;
    const reader = new LogReader({ files, limits, names: this.names, source, format, sender });
    stream.accept();
    await reader.begin(request.tailLines);
    if (request.follow) await reader.follow(worker, stream.signal);
    else await reader.read(stream.signal);
  }
}

/** Minimum values, as in Kubernetes. */
const LEAST = { tailLines: 0, limitBytes: 1, sinceSeconds: 0 } as const;

function formatOf(request: LogsRequest, now: number): LogFormat {
  const { timestamps = false, limitBytes, sinceTime, sinceSeconds } = request;
  for (const [field, least] of Object.entries(LEAST)) {
    const value = request[field as keyof typeof LEAST];
    if (value === undefined || value >= least) continue;
    throw new TroupeError('INVALID', `${field}: Invalid value: ${value}: must be at least ${least}`);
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
    sinceMs: sinceSeconds === undefined ? sinceMs : now - sinceSeconds * 1_000,
  };
}
