// Prefixes each log line with its source: `[pod/web/main] text`. Emits only complete lines, so that lines from several
// sources do not interleave.
const NEWLINE = 10;

export const prefixOf = (pod: string, container: string): string => `[pod/${pod}/${container}] `;

export class LinePrefixer {
  readonly #prefix: Buffer;
  #partialLine: Buffer = Buffer.alloc(0);

  constructor(text: string) {
    this.#prefix = Buffer.from(text);
  }

  prefixLines(bytes: Uint8Array): Buffer {
    const all = Buffer.concat([this.#partialLine, bytes]);
    const end = all.lastIndexOf(NEWLINE) + 1;
    this.#partialLine = all.subarray(end);
    return this.#addPrefixes(all.subarray(0, end));
  }

  /** Returns the remaining partial line, terminated with a newline. */
  end(): Buffer {
    const rest = this.#partialLine;
    this.#partialLine = Buffer.alloc(0);
    return rest.length === 0 ? rest : Buffer.concat([this.#prefix, rest, Buffer.of(NEWLINE)]);
  }

  #addPrefixes(lines: Buffer): Buffer {
    const pieces: Buffer[] = [];
    for (let from = 0; from < lines.length; ) {
      const to = lines.indexOf(NEWLINE, from) + 1;
      pieces.push(this.#prefix, lines.subarray(from, to));
      from = to;
    }
    return Buffer.concat(pieces);
  }
}
