// Collects what a command in a container prints, and recognizes a program that the image lacks.
import { hasCode, TroupeError } from '../schemas/errors.ts';

/** Keeps the first bytes of an output. */
export class BoundedOutput {
  isTruncated = false;
  readonly #maxBytes: number;
  #kept = Buffer.alloc(0);
  #length = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
  }

  /** Copies the bytes, because a small chunk can hold a large buffer in memory. */
  add(bytes: Uint8Array): void {
    const part = bytes.subarray(0, this.#maxBytes - this.#length);
    const length = this.#length + part.length;
    if (length > this.#kept.length)
      this.#kept = Buffer.concat([this.#kept], Math.min(this.#maxBytes, 2 * length));
    this.#kept.set(part, this.#length);
    this.#length = length;
    this.isTruncated ||= part.length < bytes.length;
  }

  /** Reads to the end, so that the command never blocks. `onText` gets all of it, in whole characters. */
  async read(output: AsyncIterable<Uint8Array>, onText?: (text: string) => unknown): Promise<void> {
    const decoder = onText && new TextDecoder('utf-8', { ignoreBOM: true });
    for await (const bytes of output) {
      this.add(bytes);
      const text = decoder?.decode(bytes, { stream: true });
      if (text) await onText?.(text);
    }
    const rest = decoder?.decode();
    if (rest) await onText?.(rest);
  }

  get bytes(): Buffer {
    return this.#kept.subarray(0, this.#length);
  }

  /** Without a character that the limit has split. */
  get text(): string {
    return new TextDecoder('utf-8', { ignoreBOM: true }).decode(this.bytes, { stream: this.isTruncated });
  }
}

/** The wordings of runc, crun and gVisor. */
const NO_PROGRAM = /executable file .*not found|exec: .*no such file|error finding executable/is;

/** Whether a command did not start because its program does not exist. */
export function isMissingProgram(error: unknown): boolean {
  return hasCode(error, 'RUNTIME') && NO_PROGRAM.test(error.message);
}

/** The wordings of runc and crun. */
const NOT_EXECUTABLE =
  /(?:exec: ".*"|open executable): (permission denied|operation not permitted|is a directory)/is;

/** Why a command did not start, if its program exists but cannot be executed. */
export function whyNotExecutable(error: unknown): string | undefined {
  return hasCode(error, 'RUNTIME') ? NOT_EXECUTABLE.exec(error.message)?.[1] : undefined;
}

/** Returns a handler that throws `UNSUPPORTED` if `program` is missing, and otherwise its error. */
export function needing(program: string, neededBy: string): (error: unknown) => never {
  return (error) => {
    if (!isMissingProgram(error)) throw error;
    const message = `there is no '${program}' in the container, and ${neededBy} needs it`;
    throw new TroupeError('UNSUPPORTED', message, { details: { program }, cause: error });
  };
}
