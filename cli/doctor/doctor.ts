// Runs all checks of `troupe doctor` and formats their results.

import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import { type Check, type ComputerProbe, missing, ok, warning } from '../../daemon/checks/check.ts';
import { diskCheck } from '../../daemon/checks/disk-checks.ts';
import { computerChecks } from '../../daemon/checks/preflight.ts';
import { nodeCheck } from '../../daemon/checks/process-checks.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { printableLine } from '../print/printable.ts';
import { alignTabs } from '../print/tabs.ts';
import { backupChecks, unsavedStreamChecks } from './backup-check.ts';
import { leftoverChecks } from './leftovers.ts';
import { mountChecks } from './mount-checks.ts';
import { type NatsInput, natsChecks } from './nats-checks.ts';
import { socketCheck } from './socket-check.ts';

const VERDICT_LABELS = { ok: 'ok', warning: 'WARNING', missing: 'MISSING' } as const;

interface DoctorInput extends NatsInput {
  /** True after `--fix`, which succeeds once this user has all that it can install. */
  readonly fix?: boolean;
}

interface User {
  readonly platform: string;
  readonly uid: number | undefined;
}

/** The needs of containers are checked only if this user could run them, or if the directory's node runs them. */
export async function runDoctorChecks(
  probe: ComputerProbe,
  input: DoctorInput,
  { platform, uid }: User = { platform: process.platform, uid: process.getuid?.() },
): Promise<Check[]> {
  const { directory, clock } = input;
  const plan = readPlan(statePaths(directory));
  const isRoot = platform === 'linux' && uid === 0;
  const computer =
    isRoot || (plan?.runtime === 'containerd' && plan.joined?.role !== 'host')
      ? await computerChecks({ probe, clock, uid, directory, setup: plan ?? {} })
      : [
          nodeCheck(process.version),
          withoutContainers({ platform, uid }, input),
          await diskCheck(probe, directory),
        ];
  // natsChecks() reports nats-server, and also finds one that no package has installed.
  const local = [...computer.filter(({ name }) => name !== 'nats-server'), await socketCheck(directory)];
  const nats = await natsChecks(probe, input);
  const isReached =
    !input.explicitContext && allChecksPass(nats) && nats.some(({ name }) => name === 'server');
  const checks = [
    ...local,
    ...(await mountChecks(probe, directory)),
    ...nats,
    ...(await backupChecks(directory, clock.now())),
    ...(isReached ? await unsavedStreamChecks(directory, clock) : []),
    ...(await leftoverChecks(probe, [dirname(directory), tmpdir()], isRoot)),
  ];
  // The flags of another server ask about that server, and nats-server is then not looked for.
  return isRoot || input.explicitContext ? checks : [...checks, ...whatRuns(checks, platform)];
}

/** Scripts take the success of a plain `doctor` to mean that a plain `up` works, and that runs real containers. */
function withoutContainers({ platform, uid }: User, { fix }: DoctorInput): Check {
  const reason = platform === 'linux' ? `running as uid ${uid}` : `running on ${platform}`;
  return (fix ? warning : missing)(
    'root',
    `${reason}: real containers and labs need root on Linux, and were not checked`,
    'use troupe up --docker, which needs only Docker or Podman, or troupe up --runtime simulated',
  );
}

/** Says what works without root, given the other checks. */
function whatRuns(checks: readonly Check[], platform: string): Check[] {
  const has = (...names: string[]) => allChecksPass(checks.filter(({ name }) => names.includes(name)));
  if (!has('node')) return [];
  const inMemory = ok(
    'usable',
    'in memory: the demo, simulations, and startCluster() and serve() of the library',
  );
  if (platform === 'win32' || !has('disk', 'sockets')) return [inMemory];
  const stored = 'serve({ directory }), and a cluster from "troupe up --runtime simulated"';
  return [
    inMemory,
    has('nats-server')
      ? ok('usable', `on disk: ${stored}`)
      : warning('usable', `only with nats-server: ${stored}`),
  ];
}

export function allChecksPass(checks: readonly Check[]): boolean {
  return checks.every(({ verdict }) => verdict !== 'missing');
}

/** Formats one line per check: its verdict, its name, the finding (`found`) and the suggested fix (`cure`). */
export function formatChecks(checks: readonly Check[]): string {
  const lines = checks.map(({ name, verdict, found, cure }) => {
    return `${VERDICT_LABELS[verdict]}\t${name}\t${found}${cure ? ` - fix: ${cure}` : ''}`;
  });
  return alignTabs(lines.map(printableLine).join('\n'), { minWidth: 0, padding: 2 });
}
