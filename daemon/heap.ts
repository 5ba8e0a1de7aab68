// Memory settings for Troupe's own long-running processes. Never used in a program that embeds Troupe.
import { performance } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { streamTraffic } from '../messaging/stream/traffic.ts';

const CHECK_MS = 5_000;
const IDLE_UTILIZATION = 0.1;
/** A collection discards optimized code, which makes the next burst much slower. So a short pause does not count. */
const MIN_IDLE_MS = 20_000;
const MIN_GROWTH_BYTES = 32 * 2 ** 20;
/**
 * A forced collection blocks the process for about 0.2 s per 100 MB. A larger heap is left to V8, which shrinks it
 * within minutes.
 */
const MAX_HEAP_BYTES = 256 * 2 ** 20;
/** Several windows of a stream, so that a buffer in flight seldom survives two collections and is promoted. */
const STREAM_COLLECTION_BYTES = 4 * 2 ** 20;

export interface HeapUsage {
  /** The time since the event loop was last busy. */
  readonly idleMs: number;
  readonly heapBytes: number;
  /** The size of the heap after the last collection. */
  readonly collectedBytes: number;
}

export function isWorthCollecting({ idleMs, heapBytes, collectedBytes }: HeapUsage): boolean {
  const hasGrown = heapBytes - collectedBytes >= MIN_GROWTH_BYTES;
  return idleMs >= MIN_IDLE_MS && hasGrown && heapBytes <= MAX_HEAP_BYTES;
}

/** Lets the heap grow to twice its live size instead of four times, and returns the memory of a burst once idle. */
export function limitHeapGrowth(): void {
  setFlagsFromString('--heap-growing-percent=100');
  let since = performance.eventLoopUtilization();
  let idleMs = 0;
  let collectedBytes = getHeapStatistics().total_heap_size + MIN_GROWTH_BYTES;
  setInterval(async () => {
    const { utilization } = performance.eventLoopUtilization(since);
    since = performance.eventLoopUtilization();
    idleMs = utilization < IDLE_UTILIZATION ? idleMs + CHECK_MS : 0;
    const heapBytes = getHeapStatistics().total_heap_size;
    if (!isWorthCollecting({ idleMs, heapBytes, collectedBytes })) return;
    await collectGarbage();
    // Adds a margin, because any work makes the young generation grow again.
    collectedBytes = getHeapStatistics().total_heap_size + MIN_GROWTH_BYTES;
  }, CHECK_MS).unref();
}

/** Compacts and shrinks the heap. The session is in-process and opens no port. */
async function collectGarbage(): Promise<void> {
  if (!process.features.inspector) return;
  const session = new (await import('node:inspector')).Session();
  session.connect();
  await new Promise((resolve) => session.post('HeapProfiler.collectGarbage', resolve));
  session.disconnect();
}

/**
 * Collects the young generation while streams carry much data. Their buffers hardly fill it, so V8 would let 64 MB of
 * them pile up, and since Node.js 24 then collects the whole heap (nodejs/node#61967). That took half of the CPU time
 * of a download.
 */
export function collectStreamBuffers(everyBytes = STREAM_COLLECTION_BYTES): void {
  let collect: ((options: { type: 'minor' }) => void) | undefined;
  let carriedBytes = 0;
  streamTraffic.subscribe((bytes) => {
    carriedBytes += bytes as number;
    if (carriedBytes < everyBytes) return;
    carriedBytes = 0;
    if (!collect) {
      // Only contexts that are created while the flag is set get the function.
      setFlagsFromString('--expose-gc');
      collect = runInNewContext('gc');
      setFlagsFromString('--no-expose-gc');
    }
    collect?.({ type: 'minor' });
  });
}

/** Minimizes heap growth, for a mostly idle process such as the supervisor. */
export function keepHeapMinimal(): void {
  setFlagsFromString('--heap-growing-percent=40');
  setFlagsFromString('--semi-space-growth-factor=1');
}
