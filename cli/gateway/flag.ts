// `--api-listen`: where the Kubernetes API is served to more than this machine.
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

/** Undefined when it is not given. */
export function apiListenOf({ apiListen }: ApiFlags, command: string): Plan['apiListen'] {
  return apiListen === undefined ? undefined : listenOf(apiListen, 'api-listen', command);
}
