// Runs all checks of `troupe doctor` and formats their results.

import { tmpdir } from 'node:os';
import { dirname } from 'node:path';
import type { Check, ComputerProbe } from '../../daemon/checks/check.ts';
import { nodeChecks } from '../../daemon/checks/preflight.ts';
import { readPlan, statePaths } from '../../daemon/state-directory.ts';
import { printableLine } from '../print/printable.ts';
import { alignTabs } from '../print/tabs.ts';
import { backupChecks } from './backup-check.ts';
import { computerChecks } from './computer-checks.ts';
import { leftoverChecks } from './leftovers.ts';
import { type NatsInput, natsChecks } from './nats-checks.ts';
import { socketCheck } from './socket-check.ts';

const VERDICT_LABELS = { ok: 'ok', warning: 'WARNING', missing: 'MISSING' } as const;

export async function runDoctorChecks(probe: ComputerProbe, input: NatsInput): Promise<Check[]> {
  const { directory } = input;
  const computer = { nodeVersion: process.version, uid: process.getuid?.(), directory };
  return [
    ...(await computerChecks(probe, computer)),
    ...(await nodeChecks(probe, directory, readPlan(statePaths(directory)) ?? {}, input.clock)),
    await socketCheck(directory),
    ...(await natsChecks(probe, input)),
    ...(await backupChecks(directory, input.clock.now())),
    ...(await leftoverChecks(probe, [dirname(directory), tmpdir()])),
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
