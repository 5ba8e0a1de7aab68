// Splits one direction of a NATS connection into operations. It accepts only what the server reads in the same way.

/** The line of a CONNECT or an INFO is the longest. */
export const MAX_LINE_BYTES = 65_536;
/** For each operation with a payload, the number of its fields without a reply subject. */
const FIELDS: Readonly<Record<string, number>> = { PUB: 2, HPUB: 3, MSG: 3, HMSG: 4 };
const CRLF = 0x0d0a;

export interface Frame {
  /** In upper case. */
  readonly operation: string;
  /** The other words of its first line. Each character is one byte. */
  readonly args: readonly string[];
  /** The whole operation, as it was sent. */
  readonly bytes: Buffer;
  readonly message?: FramedMessage;
}

/** Each character of the strings is one byte. */
export interface FramedMessage {
  readonly subject: string;
  readonly reply: string | undefined;
  readonly headers: string;
  readonly body: Buffer;
}

/** Its message is what a server would send in `-ERR` before it closes the connection. */
export class ProtocolError extends Error {
  /** What exactly is wrong. */
  readonly problem: string;

  constructor(message: string, problem: string = message) {
    super(message);
    this.problem = problem;
  }
}

export class FrameReader {
  maxPayloadBytes = 0;
  /** `buffer` holds the unread bytes from `start` to `end`. Frames refer to earlier ones, so those never change. */
  private buffer: Buffer = Buffer.alloc(0);
  private start = 0;
  private end = 0;

  get unreadBytes(): number {
    return this.end - this.start;
  }

  /** Yields the operations that this chunk completes. Errors: a `ProtocolError`. */
  *read(chunk: Buffer): Generator<Frame> {
    this.append(chunk);
    for (let frame = this.next(); frame; frame = this.next()) {
      this.start += frame.bytes.length;
      yield frame;
    }
    // Otherwise an idle connection would keep the buffer of its last large message.
    if (this.start > this.unreadBytes) {
      this.buffer = Buffer.from(this.buffer.subarray(this.start, this.end));
      [this.start, this.end] = [0, this.buffer.length];
    }
  }

  private append(chunk: Buffer): void {
    const unread = this.buffer.subarray(this.start, this.end);
    if (this.end + chunk.length <= this.buffer.length) this.end += chunk.copy(this.buffer, this.end);
    else {
      [this.start, this.end] = [0, unread.length + chunk.length];
      this.buffer = unread.length === 0 ? chunk : Buffer.concat([unread, chunk], this.end + unread.length);
    }
  }

  private next(): Frame | undefined {
    const unread = this.buffer.subarray(this.start, this.end);
    const lineBytes = unread.indexOf(0x0a) + 1;
    if ((lineBytes || unread.length) > MAX_LINE_BYTES)
      throw new ProtocolError('Maximum Control Line Exceeded', `a line exceeds ${MAX_LINE_BYTES} bytes`);
    if (lineBytes === 0) return undefined;
    const line = /^([-+a-z]+)([ \t][^\r]*)?\r\n$/i.exec(unread.toString('latin1', 0, lineBytes));
    if (!line)
      throw new ProtocolError(
        'Unknown Protocol Operation',
        'a line must start with an operation and end with CRLF',
      );
    const operation = line[1]!.toUpperCase();
    const args: string[] = line[2]?.match(/[^ \t]+/g) ?? [];
    const count = FIELDS[operation];
    if (count === undefined) return { operation, args, bytes: unread.subarray(0, lineBytes) };
    const hasReply = args.length === count + 1;
    const sizes = args.slice(operation.startsWith('H') ? -2 : -1);
    if ((!hasReply && args.length !== count) || !sizes.every((size) => /^\d{1,9}$/.test(size)))
      throw new ProtocolError('Parser Error', `wrong arguments of ${operation}`);
    const size = Number(sizes.at(-1));
    const bodyStart = lineBytes + Number(sizes.at(-2) ?? 0);
    const bodyEnd = lineBytes + size;
    if (size > this.maxPayloadBytes)
      throw new ProtocolError('Maximum Payload Violation', `a payload exceeds ${this.maxPayloadBytes} bytes`);
    if (bodyStart > bodyEnd)
      throw new ProtocolError('Parser Error', 'the headers are larger than their message');
    if (unread.length < bodyEnd + 2) return undefined;
    if (unread.readUInt16BE(bodyEnd) !== CRLF)
      throw new ProtocolError('Parser Error', 'a payload does not have its declared size');
    const message = {
      subject: args[0]!,
      reply: hasReply ? args.at(-1 - sizes.length) : undefined,
      headers: unread.toString('latin1', lineBytes, bodyStart),
      body: unread.subarray(bodyStart, bodyEnd),
    };
    return { operation, args, bytes: unread.subarray(0, bodyEnd + 2), message };
  }
}

/** The options of a CONNECT or an INFO. Throws if they are not JSON. */
export function optionsOf({ operation, bytes }: Frame): Record<string, unknown> {
  return { ...JSON.parse(bytes.toString('utf8', operation.length)) };
}

export function lineOf(operation: 'CONNECT' | 'INFO', options: object): string {
  return `${operation} ${JSON.stringify(options)}\r\n`;
}
