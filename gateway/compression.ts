// Compresses large responses. Secrets and other binary data hardly shrink, and compressing them would take several
// times as long as the rest of their request, so a sample decides.
import { createGzip, deflateRawSync } from 'node:zlib';

type Parts = readonly Uint8Array[];

const LEVEL = 1;
const CHUNK_BYTES = 64 * 1_024;
const SAMPLE_BYTES = 8 * 1_024;

/** A cached document is compressed once. */
const results = new WeakMap<Parts, Promise<Parts> | undefined>();

/** Compresses on the thread pool. Undefined if the body would keep more than half of its size. */
export function gzipped(parts: Parts): Promise<Parts> | undefined {
  if (!results.has(parts)) results.set(parts, isCompressible(parts) ? compress(parts) : undefined);
  return results.get(parts);
}

function isCompressible(parts: Parts): boolean {
  const largest = parts.reduce((one, other) => (other.length > one.length ? other : one));
  if (largest.length < SAMPLE_BYTES) return true;
  const start = (largest.length - SAMPLE_BYTES) >> 1;
  const sample = largest.subarray(start, start + SAMPLE_BYTES);
  return deflateRawSync(sample, { level: LEVEL }).length <= SAMPLE_BYTES / 2;
}

function compress(parts: Parts): Promise<Parts> {
  const gzip = createGzip({ level: LEVEL, chunkSize: CHUNK_BYTES });
  for (const part of parts) gzip.write(part);
  const chunks: Uint8Array[] = [];
  return new Promise((resolve, reject) => {
    gzip.on('data', (chunk: Buffer) => chunks.push(chunk));
    gzip
      .on('error', reject)
      .on('end', () => resolve(chunks))
      .end();
  });
}
