// `--api-listen`: the address on which the Kubernetes API is exposed to other computers.
import type { Command } from 'commander';
import { parseListenFlag } from '../../daemon/listen.ts';
import type { ClusterPlan } from '../../daemon/state-directory.ts';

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
export function parseApiListen({ apiListen }: ApiFlags, command: string): ClusterPlan['apiListen'] {
  return apiListen === undefined ? undefined : parseListenFlag(apiListen, 'api-listen', command);
}
