// The flags of `troupe node` and `troupe host` for joining a cluster.

import type { Command } from 'commander';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import type { PlanSettings } from '../../daemon/state/state-directory.ts';
import { UsageError } from '../errors.ts';
import type { SettingFlags } from '../up/settings.ts';
import type { TokenFlags } from './token-source.ts';

export interface JoinFlags extends TokenFlags, SettingFlags {
  readonly name?: string;
  readonly directory?: string;
  readonly wait?: string;
}

export function declareJoin(on: Command, role: JoinRole): Command {
  on.argument('[action]', `join: add this machine to an existing cluster as a ${role}`)
    .option('--token-file <path>', 'file with the join token, or - for standard input')
    .option(
      '--token <text>',
      'join token (TROUPE_TOKEN), or - for standard input; arguments are visible to other users',
    )
    .option('--wait <duration>', 'join: maximum time to wait for readiness', '60s');
  if (role === 'host') return on;
  return on.option('--runtime <name>', 'containerd (default), or simulated: no real containers, no root');
}

export function parseRuntime({ runtime = 'containerd' }: JoinFlags, role: JoinRole): PlanSettings['runtime'] {
  if (role === 'host') return 'simulated';
  if (runtime === 'containerd' || runtime === 'simulated') return runtime;
  throw new UsageError(`invalid --runtime "${runtime}": use containerd or simulated`, role);
}
