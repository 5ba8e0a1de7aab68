// Parses a client's terminal sizes: a sequence of `{"Width":80,"Height":24}` objects, split at arbitrary points.

export interface TerminalSize {
  readonly columns: number;
  readonly rows: number;
}

const MAX_TEXT_LENGTH = 1_024;
const MAX_SIZE = 65_535;

/** Skips invalid sizes. A client without a terminal may send 0 by 0. */
export async function* parseTerminalSizes(source: AsyncIterable<Uint8Array>): AsyncGenerator<TerminalSize> {
  let text = '';
  for await (const piece of source) {
    const parts = (text + Buffer.from(piece).toString('latin1')).split('}');
    text = parts.pop()!.slice(-MAX_TEXT_LENGTH);
    for (const part of parts) {
      const size = sizeOf(`${part}}`);
      if (size) yield size;
    }
  }
}

function sizeOf(text: string): TerminalSize | undefined {
  const numberOf = (name: string) => Number(new RegExp(`"${name}"\\s*:\\s*(\\d{1,5})\\b`).exec(text)?.[1]);
  const [columns, rows] = [numberOf('Width'), numberOf('Height')];
  const isSize = (value: number) => value >= 1 && value <= MAX_SIZE;
  return isSize(columns) && isSize(rows) ? { columns, rows } : undefined;
}
