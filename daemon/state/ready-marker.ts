// The marker file in which the agent records that it has registered with the cluster. The Node's Ready condition is not
// enough: it may still describe the previous agent process until that one's heartbeat times out.
import { readFileSync, rmSync } from 'node:fs';
import { writePrivate } from '../nats-server/index.ts';
import { roleProcesses } from '../supervision/roles.ts';
import type { StateDirectory } from './state-directory.ts';

/** Call when the agent starts, because a previous process may have had the same pid. */
export function clearReadyMarker({ ready }: StateDirectory): void {
  rmSync(ready, { force: true });
}

export function writeReadyMarker({ ready }: StateDirectory): void {
  writePrivate(ready, `${process.pid}\n`);
}

/** Returns true if the agent process that is running now has reported ready. */
export function isLocalAgentReady({ ready, directory }: StateDirectory): boolean {
  const pid = readPid(ready);
  return pid !== undefined && roleProcesses(directory).some((one) => one.role === 'node' && one.pid === pid);
}

function readPid(path: string): number | undefined {
  try {
    return Number(readFileSync(path, 'utf8'));
  } catch {
    return undefined;
  }
}
