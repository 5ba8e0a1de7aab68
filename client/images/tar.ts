// Packs and reads tar files as streams, so that a large file is never in memory.
import { pipeline, Readable, type Transform } from 'node:stream';
import { pipeline as pipelineDone } from 'node:stream/promises';
import { type Entry, extract, pack } from 'tar-stream';

export interface TarFile {
  readonly name: string;
  readonly size: number;
  readonly content: AsyncIterable<Uint8Array> | Iterable<Uint8Array>;
}

export function jsonFile(name: string, value: unknown): TarFile {
  const bytes = Buffer.from(JSON.stringify(value));
  return { name, size: bytes.length, content: [bytes] };
}

/** Starts at the first `next`. Errors: those of `files` and of their contents. */
export async function* tarOf(files: AsyncIterable<TarFile>): AsyncGenerator<Uint8Array> {
  const output = pack();
  const write = async () => {
    for await (const { name, size, content } of files)
      await pipelineDone(failingInto(output, content), output.entry({ name, size }));
    output.finalize();
  };
  write().catch((error: Error) => output.destroy(error));
  yield* output;
}

/** An entry that is destroyed would end the archive with an error of its own. */
async function* failingInto(output: Pick<Readable, 'destroy'>, content: TarFile['content']) {
  try {
    yield* content;
  } catch (error) {
    output.destroy(error as Error);
  }
}

/** Read it at once, because tar-stream drops an entry that arrives before its reader. */
export function entriesOf(
  bytes: AsyncIterable<Uint8Array>,
  ...transforms: Transform[]
): AsyncIterable<Entry> {
  const entries = extract();
  const source = bytes instanceof Readable ? bytes : Readable.from(bytes, { objectMode: false });
  // An error destroys `entries`, whose reader then receives it.
  pipeline([source, ...transforms, entries], () => {});
  return entries;
}
