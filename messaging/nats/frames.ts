// Collects whole operations from one direction of a NATS connection, and reads the protocol's own formats.
import { type Operation, Scanner } from './scanner.ts';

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

const CRLF = Buffer.from('\r\n');

export class FrameReader {
  /** With the number of bytes that the scanner has passed once it has checked the end of the frame. */
  private readonly frames: { frame: Frame; end: number }[] = [];
  private visitedBytes = 0;
  private passedBytes = 0;
  private readonly scanner = new Scanner({
    needs: () => Infinity,
    visit: (operation) => {
      const frame = frameOf(operation);
      this.visitedBytes += frame.bytes.length;
      this.frames.push({ frame, end: this.visitedBytes });
      return true;
    },
    write: (bytes) => (this.passedBytes += bytes.length),
  });

  constructor(maxPayloadBytes = 0) {
    this.scanner.maxPayloadBytes = maxPayloadBytes;
  }

  /** The operations that this chunk completes. Errors: a `ProtocolError`. */
  read(chunk: Buffer): Frame[] {
    this.scanner.scan(chunk);
    const complete = this.frames.findLastIndex(({ end }) => end <= this.passedBytes) + 1;
    return this.frames.splice(0, complete).map(({ frame }) => frame);
  }
}

function frameOf(operation: Operation): Frame {
  const line = operation.line();
  const [, ...args] = line.toString('latin1').match(/[^ \t\r\n]+/g)!;
  if (!operation.hasPayload) return { operation: operation.name, args, bytes: line };
  const headers = operation.headers();
  const body = operation.body();
  const bytes = Buffer.concat([line, Buffer.from(headers, 'latin1'), body, CRLF]);
  const message = { subject: args[0]!, reply: operation.reply(), headers, body };
  return { operation: operation.name, args, bytes, message };
}

/** The options in the line of a CONNECT or an INFO. Throws if they are not JSON. */
export function optionsOf(line: Buffer): Record<string, unknown> {
  return { ...JSON.parse(line.toString().replace(/^\w+/, '')) };
}

export function lineOf(operation: 'CONNECT' | 'INFO', options: object): Buffer {
  return Buffer.from(`${operation} ${JSON.stringify(options)}\r\n`);
}

export interface AckAddress {
  readonly stream: string;
  readonly consumer: string;
  readonly deliveries: number;
  readonly sequence: number;
}

/** Reads the reply subject of a JetStream delivery. Its longer form starts with a domain and an account. */
export function ackAddressOf(subject: string | undefined): AckAddress | undefined {
  const tokens = subject?.startsWith('$JS.ACK.') ? subject.split('.') : [];
  if (tokens.length < 9) return undefined;
  const [stream, consumer, deliveries, sequence] = tokens.slice(tokens.length === 9 ? 2 : 4);
  return { stream: stream!, consumer: consumer!, deliveries: Number(deliveries), sequence: Number(sequence) };
}
