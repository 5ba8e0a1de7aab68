// Takes over a caller's stream before the first `await` of a call.

export interface StartedStream<T> extends AsyncIterable<T> {
  /** Destroys the source, once its pending read has ended. */
  close(): void;
}

/**
 * Starts to read at once. Until a Node.js stream has a reader, its error would crash the process, and the output of a
 * child process that exits would be discarded.
 */
export function startReading<T>(source: AsyncIterable<T>): StartedStream<T> {
  const chunks = (async function* () {
    yield* source;
  })();
  const first = chunks.next();
  first.catch(() => {});
  return {
    async *[Symbol.asyncIterator]() {
      const next = await first;
      if (next.done) return;
      yield next.value;
      yield* chunks;
    },
    close: () => void chunks.return().catch(() => {}),
  };
}

export function isStream(value: unknown): value is AsyncIterable<unknown> {
  return Symbol.asyncIterator in Object(value);
}
