// Marks the containers that the failure lab has killed, so that their exits do not count towards the crash back-off.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Runtime } from '../../actors/node/ports/runtime.ts';

/** The lab sets this variable to a directory, in which it creates a file named by a container's ID before a kill. */
export const INJECTED_KILLS = 'TROUPE_LAB_KILLS';

export function withInjectedKills(runtime: Runtime, directory = process.env[INJECTED_KILLS]): Runtime {
  if (!directory) return runtime;
  return {
    ...runtime,
    async containerStatus(id) {
      const status = await runtime.containerStatus(id);
      return existsSync(join(directory, id)) ? { ...status, isKillInjected: true } : status;
    },
  };
}
