// Parses the flags that `up`, `host join` and `node join` share into the settings of a plan.

import { statSync } from 'node:fs';
import type { PlanSettings } from '../../daemon/state/state-directory.ts';
import { checkProxy } from '../../drivers/network/packet-rules.ts';
import { orElse, TroupeError } from '../../schemas/errors.ts';
import { type ApiFlags, parseApiListen, parseTlsSans } from '../gateway/flag.ts';
import { type AuditFlags, parseAuditFlags } from './audit-flags.ts';
import { type BackupFlags, parseBackupFlags } from './backup-flags.ts';
import { type ClusterLimitFlags, parseClusterLimits } from './cluster-limit-flags.ts';
import { type LivenessFlags, parseLivenessFlags } from './liveness-flags.ts';
import { type NodeSettingFlags, parseNodeFlags } from './node-flags.ts';
import type { ForgetFlags } from './remembered-flags.ts';
import { parseReplicasFlag } from './replicas.ts';
import { parseFactRetention, parseHistoryRetention, type RetentionFlags } from './retention-flags.ts';
import { parseLoadBalancerPool, parseServiceRangeFlags, type ServiceFlags } from './service-flags.ts';
import { parseSignerFlags, type SignerFlags } from './signer-flags.ts';

export interface SettingFlags
  extends ApiFlags,
    AuditFlags,
    BackupFlags,
    ClusterLimitFlags,
    ForgetFlags,
    LivenessFlags,
    NodeSettingFlags,
    RetentionFlags,
    ServiceFlags,
    SignerFlags {
  readonly replicas?: string;
}

/** `directory` is the state directory, if it is known yet. Errors: a UsageError. */
export function parseSettings(
  flags: SettingFlags,
  command: string,
  runtime: PlanSettings['runtime'],
  previous?: Pick<PlanSettings, 'backups'>,
  directory?: string,
): PlanSettings {
  const node = parseNodeFlags(flags, command, directory);
  const files = [node.registriesFile, node.containerdConfig].filter((file) => file !== undefined);
  return {
    runtime,
    ...node,
    nodeFileTimes:
      files.length > 0 ? files.map((file) => orElse(0, () => statSync(file).mtimeMs)) : undefined,
    apiListen: parseApiListen(flags, command),
    tlsSans: parseTlsSans(flags, command),
    audit: parseAuditFlags(flags, command),
    replicas: parseReplicasFlag(flags.replicas, command),
    liveness: parseLivenessFlags(flags, command),
    backups: parseBackupFlags(flags, command, previous?.backups),
    factRetention: parseFactRetention(flags, command),
    historyRetention: parseHistoryRetention(flags, command),
    clusterLimits: parseClusterLimits(flags, command),
    services: parseServiceRangeFlags(flags, command),
    natsSigner: parseSignerFlags(flags, command),
    loadBalancerPool: parseLoadBalancerPool(flags, command),
  };
}

/** Errors: `SETUP` if this user or computer cannot run the chosen runtime. */
export async function checkRuntime({ runtime, proxy }: PlanSettings): Promise<void> {
  if (runtime !== 'containerd') return;
  if (process.getuid?.() !== 0)
    throw new TroupeError(
      'SETUP',
      'running containers needs root. Run as root, use "troupe up --docker", or try --runtime simulated.',
    );
  await checkProxy(proxy);
}
