// Chooses the flow-control window of a log stream. A collector opens hundreds of logs at once, and each starts by
// sending a whole window. nats-server disconnects a client with 64 MiB pending, so the windows shrink as a connection
// opens more logs: those of 2,048 add up to less than 50 MiB.

import type { Bus } from '../messaging/ports.ts';
import { STREAM_LIMITS } from '../messaging/stream/index.ts';

const FULL_WINDOWS = 4;
const MIN_WINDOW_BYTES = 16 * 1024;

const openLogs = new WeakMap<Bus, number>();

/** Counts a log as open until `release` is called. */
export function takeLogWindow(bus: Bus): { readonly windowBytes: number; release(): void } {
  const count = (openLogs.get(bus) ?? 0) + 1;
  openLogs.set(bus, count);
  const share = Math.min(1, FULL_WINDOWS / count);
  return {
    windowBytes: Math.max(MIN_WINDOW_BYTES, Math.floor(share * STREAM_LIMITS.windowBytes)),
    release: () => void openLogs.set(bus, openLogs.get(bus)! - 1),
  };
}
