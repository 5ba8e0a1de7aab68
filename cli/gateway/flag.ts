// `--api-listen`: the address on which the Kubernetes API is exposed to other machines.
import type { Command } from 'commander';
import { listenOf } from '../../daemon/listen.ts';
import type { Plan } from '../../daemon/place.ts';

export interface ApiFlags {
  readonly apiListen?: string;
}

export function declareApi(on: Command): Command {
  return on.option(
    '--api-listen <address[:port]>',
    'expose the Kubernetes API to other machines on this address (default: loopback only)',
  );
}

/** Returns undefined if the flag is not set. */
export function apiListenOf({ apiListen }: ApiFlags, command: string): Plan['apiListen'] {
  return apiListen === undefined ? undefined : listenOf(apiListen, 'api-listen', command);
}
