// What the node's process says in a file on its own machine: that the cluster has it. What the cluster says of a node
// may still be about the process before, for as long as that one is not missed.
import { readFileSync, rmSync } from 'node:fs';
import { writePrivate } from './nats-server/index.ts';
import type { Place } from './place.ts';
import { roleProcesses } from './roles.ts';

/** Before the process has said anything: a former one may have had its number. */
export function nothingSaid({ ready }: Place): void {
  rmSync(ready, { force: true });
}

export function sayReady({ ready }: Place): void {
  writePrivate(ready, `${process.pid}\n`);
}

/** Whether the node that runs on this machine now has told the cluster so. */
export function isReadyHere({ ready, directory }: Place): boolean {
  const pid = numberIn(ready);
  return pid !== undefined && roleProcesses(directory).some((one) => one.role === 'node' && one.pid === pid);
}

function numberIn(path: string): number | undefined {
  try {
    return Number(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}
