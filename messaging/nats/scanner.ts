// Reads the operations in one direction of a NATS connection, and passes their bytes on. It accepts only what the
// server reads in the same way (server/parser.go).
//
// It holds an operation only until it has the line, and the part of the payload that its visitor needs. The rest passes
// as it arrives, and consecutive operations pass as one piece of the chunk that they came in.

/** The line of a CONNECT or an INFO is the longest. */
export const MAX_LINE_BYTES = 65_536;

const TAB = 0x09;
const LF = 0x0a;
const CR = 0x0d;
const SPACE = 0x20;
const ZERO = 0x30;
const MAX_DIGITS = 9;
/** HMSG has the most, with its name. */
const MAX_FIELDS = 6;
const NOTHING: Buffer = Buffer.alloc(0);

/** The operations with a payload. `fields` includes the name, but no reply subject. */
const MESSAGES = [
  { name: 'PUB', fields: 3, sizes: 1 },
  { name: 'MSG', fields: 4, sizes: 1 },
  { name: 'HPUB', fields: 4, sizes: 2 },
  { name: 'HMSG', fields: 5, sizes: 2 },
] as const;

/** Its message is what a server would send in `-ERR` before it closes the connection. */
export class ProtocolError extends Error {
  /** What exactly is wrong. */
  readonly problem: string;

  constructor(message: string, problem: string = message) {
    super(message);
    this.problem = problem;
  }
}

/** Valid only while the scanner calls its visitor. Each character of a string is one byte. */
export class Operation {
  /** In upper case. */
  name = '';
  /** The number of words in the line, with the name. */
  fields = 0;
  hasPayload = false;
  headerBytes = 0;
  /** With the headers. */
  payloadBytes = 0;
  private replyField = 0;
  private buffer = NOTHING;
  private payloadStart = 0;
  /** Where each word starts and ends. */
  private readonly bounds = new Int32Array(2 * MAX_FIELDS);

  field(index: number): string {
    return this.buffer.toString('latin1', this.bounds[2 * index], this.bounds[2 * index + 1]);
  }

  reply(): string | undefined {
    return this.replyField > 0 ? this.field(this.replyField) : undefined;
  }

  line(): Buffer {
    return this.buffer.subarray(this.bounds[0], this.payloadStart);
  }

  headers(): string {
    return this.buffer.toString('latin1', this.payloadStart, this.payloadStart + this.headerBytes);
  }

  /** At most this many bytes after the headers. */
  body(maxBytes = Infinity): Buffer {
    const end = this.payloadStart + Math.min(this.payloadBytes, this.headerBytes + maxBytes);
    return this.buffer.subarray(this.payloadStart + this.headerBytes, end);
  }

  /** Reads the line at `start`. Returns where it ends, or 0 if it is incomplete. Errors: a `ProtocolError`. */
  read(buffer: Buffer, start: number): number {
    const { bounds } = this;
    const limit = Math.min(buffer.length, start + MAX_LINE_BYTES);
    let fields = 0;
    let returns = 0;
    let word = start;
    let at = start;
    for (; at < limit; at += 1) {
      const byte = buffer[at]!;
      if (byte > SPACE) continue;
      if (byte === LF) break;
      if (byte === CR) returns += 1;
      else if (byte !== SPACE && byte !== TAB) continue;
      if (at > word) {
        if (fields < MAX_FIELDS) {
          bounds[2 * fields] = word;
          bounds[2 * fields + 1] = at;
        }
        fields += 1;
      }
      word = at + 1;
    }
    if (at === limit) {
      if (limit === buffer.length) return 0;
      throw new ProtocolError('Maximum Control Line Exceeded', `a line exceeds ${MAX_LINE_BYTES} bytes`);
    }
    if (returns !== 1 || buffer[at - 1] !== CR || fields === 0 || bounds[0] !== start) throw unknown();
    this.buffer = buffer;
    this.fields = fields;
    this.payloadStart = at + 1;
    this.readArguments();
    return at + 1;
  }

  /** Lets go of the chunk. */
  clear(): void {
    this.buffer = NOTHING;
  }

  private readArguments(): void {
    const { fields } = this;
    const message = MESSAGES.find(this.isNamed);
    this.hasPayload = message !== undefined;
    if (!message) {
      const name = this.field(0);
      if (!/^[-+a-zA-Z]+$/.test(name)) throw unknown();
      this.name = name.toUpperCase();
      this.replyField = this.headerBytes = this.payloadBytes = 0;
      return;
    }
    this.name = message.name;
    const hasReply = fields === message.fields + 1;
    if (!hasReply && fields !== message.fields) throw wrongArguments(this.name);
    this.replyField = hasReply ? fields - message.sizes - 1 : 0;
    this.payloadBytes = this.size(fields - 1);
    this.headerBytes = message.sizes === 2 ? this.size(fields - 2) : 0;
    if (this.headerBytes > this.payloadBytes)
      throw new ProtocolError('Parser Error', 'the headers are larger than their message');
  }

  /** In any case, and without making a string. */
  private readonly isNamed = ({ name }: { name: string }): boolean => {
    const start = this.bounds[0]!;
    if (this.bounds[1]! - start !== name.length) return false;
    for (let at = 0; at < name.length; at += 1)
      if ((this.buffer[start + at]! & ~SPACE) !== name.charCodeAt(at)) return false;
    return true;
  };

  private size(index: number): number {
    const end = this.bounds[2 * index + 1]!;
    let at = this.bounds[2 * index]!;
    if (end - at > MAX_DIGITS) throw wrongArguments(this.name);
    let size = 0;
    for (; at < end; at += 1) {
      const digit = this.buffer[at]! - ZERO;
      if (digit < 0 || digit > 9) throw wrongArguments(this.name);
      size = size * 10 + digit;
    }
    return size;
  }
}

const unknown = () =>
  new ProtocolError('Unknown Protocol Operation', 'a line must start with an operation and end with CRLF');

export const wrongArguments = (name: string): ProtocolError =>
  new ProtocolError('Parser Error', `wrong arguments of ${name}`);

export interface Visitor {
  /** How many bytes of the payload `visit` reads. It can be asked several times, and has only the line. */
  needs(operation: Operation): number;
  /** Returns true to pass the operation on, false to drop it, or the bytes that replace it. */
  visit(operation: Operation): boolean | Buffer;
  /** Receives what is passed on, in order. */
  write(bytes: Buffer): void;
}

export class Scanner {
  maxPayloadBytes = 0;
  private readonly visitor: Visitor;
  private readonly operation = new Operation();
  /** The start of an operation that has not been visited. */
  private held = NOTHING;
  private heldLength = 0;
  /** How many bytes the held operation needs, or 0 while its line is incomplete. */
  private wanted = 0;
  /** What is still to come of the last visited operation, with its CRLF. */
  private remaining = 0;
  private isPassing = true;
  private inserted = '';

  constructor(visitor: Visitor) {
    this.visitor = visitor;
  }

  get heldBytes(): number {
    return this.held.length;
  }

  /** The inserted bytes that wait for the end of a payload. */
  get insertedBytes(): number {
    return this.inserted.length;
  }

  /** Writes these bytes between two operations. Do not call it from this scanner's visitor. */
  insert(latin1: string): void {
    this.inserted += latin1;
    if (this.remaining === 0) this.writeInserted();
  }

  /** Errors: a `ProtocolError`, or the visitor's. What preceded it has been written, and the scanner is unusable. */
  scan(chunk: Buffer): void {
    const buffer = this.heldLength > 0 ? this.afterHeld(chunk) : chunk;
    if (!buffer) return;
    const { operation, visitor } = this;
    // The bytes from `from` to `at` are passed on, but not yet written.
    let from = 0;
    let at = 0;
    try {
      while (at < buffer.length) {
        let payloadStart = at;
        if (this.remaining === 0) {
          payloadStart = this.readHead(buffer, at);
          if (payloadStart === 0) return;
          const verdict = visitor.visit(operation);
          this.isPassing = verdict === true;
          this.remaining = operation.hasPayload ? operation.payloadBytes + 2 : 0;
          if (verdict !== true) {
            if (at > from) visitor.write(buffer.subarray(from, at));
            if (verdict) visitor.write(verdict);
            from = at;
          }
        }
        at = this.skipPayload(buffer, payloadStart);
        if (!this.isPassing) from = at;
        if (this.inserted !== '' && this.remaining === 0) {
          if (at > from) visitor.write(buffer.subarray(from, at));
          from = at;
          this.writeInserted();
        }
      }
    } finally {
      operation.clear();
      if (at > from) visitor.write(buffer.subarray(from, at));
    }
  }

  /** Returns where the payload starts. If the visitor needs more than has arrived, holds the rest and returns 0. */
  private readHead(buffer: Buffer, start: number): number {
    const { operation } = this;
    const end = operation.read(buffer, start);
    if (end > 0) {
      if (!operation.hasPayload) return end;
      if (operation.payloadBytes > this.maxPayloadBytes)
        throw new ProtocolError(
          'Maximum Payload Violation',
          `a payload exceeds ${this.maxPayloadBytes} bytes`,
        );
      const needed = end + Math.min(operation.payloadBytes, this.visitor.needs(operation));
      if (needed <= buffer.length) return end;
      this.wanted = needed - start;
    } else this.wanted = 0;
    this.hold(buffer.subarray(start));
    return 0;
  }

  /** Returns where the operation or the buffer ends. */
  private skipPayload(buffer: Buffer, start: number): number {
    if (this.remaining === 0) return start;
    const end = start + this.remaining;
    const lacksReturn = this.remaining > 1 && end - 2 < buffer.length && buffer[end - 2] !== CR;
    if (lacksReturn || (end <= buffer.length && buffer[end - 1] !== LF))
      throw new ProtocolError('Parser Error', 'a payload does not have its declared size');
    this.remaining = Math.max(0, end - buffer.length);
    return end - this.remaining;
  }

  /** The held bytes and the chunk, once they are worth reading again. */
  private afterHeld(chunk: Buffer): Buffer | undefined {
    const length = this.heldLength + chunk.length;
    const isEnough = this.wanted > 0 ? length >= this.wanted : length > MAX_LINE_BYTES || chunk.includes(LF);
    if (!isEnough) return void this.hold(chunk);
    const all = Buffer.concat([this.held.subarray(0, this.heldLength), chunk]);
    this.held = NOTHING;
    this.heldLength = 0;
    return all;
  }

  private hold(bytes: Buffer): void {
    const length = this.heldLength + bytes.length;
    if (length > this.held.length)
      this.held = Buffer.concat([this.held], Math.min(2 * length, Math.max(this.wanted, MAX_LINE_BYTES)));
    this.heldLength += bytes.copy(this.held, this.heldLength);
  }

  private writeInserted(): void {
    this.visitor.write(Buffer.from(this.inserted, 'latin1'));
    this.inserted = '';
  }
}
