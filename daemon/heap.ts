// V8 settings for Troupe's own long-running processes. Never used in a program that embeds Troupe.
import { setFlagsFromString } from 'node:v8';

/** By default, V8 lets the heap grow to four times its live size before the next full collection. */
export function limitHeapGrowth(): void {
  setFlagsFromString('--heap-growing-percent=40');
}

/** For a process with little work, whose young generation need not grow. */
export function keepHeapMinimal(): void {
  limitHeapGrowth();
  setFlagsFromString('--semi-space-growth-factor=1');
}
