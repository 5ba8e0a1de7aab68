// Parses the flags that `up`, `host join` and `node join` share into the settings of a plan.
import { checkProxy } from '../../actors/node/drivers/network/packet-rules.ts';
import type { Settings } from '../../daemon/place.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type ApiFlags, apiListenOf } from '../gateway/flag.ts';
import { type ClusterLimitFlags, clusterLimitsOf } from './cluster-limit-flags.ts';
import { type LivenessFlags, livenessOf } from './liveness-flags.ts';
import { mirrorsOf } from './mirrors.ts';
import {
  evictionHardOf,
  imageThresholdsOf,
  type NodeLimitFlags,
  nodeIpOf,
  nodeLimitsOf,
  reservedFrom,
} from './node-flags.ts';
import { type ProxyFlags, proxyOf } from './proxy-flags.ts';
import type { ForgetFlags } from './remembered-flags.ts';
import { replicasOf } from './replicas.ts';
import { factRetentionOf, type RetentionFlags, retentionOf } from './retention-flags.ts';
import { loadBalancerPoolOf, type ServiceFlags, servicesOf } from './service-flags.ts';

export interface SettingFlags
  extends ApiFlags,
    ClusterLimitFlags,
    ForgetFlags,
    LivenessFlags,
    NodeLimitFlags,
    ProxyFlags,
    RetentionFlags,
    ServiceFlags {
  readonly criSocket?: string;
  readonly registryMirror?: string[];
  readonly replicas?: string;
  readonly runtime?: string;
}

/** Errors: a UsageError. */
export function settingsOf(flags: SettingFlags, command: string, runtime: Settings['runtime']): Settings {
  return {
    runtime,
    criSocket: flags.criSocket,
    registryMirrors: mirrorsOf(flags.registryMirror ?? []),
    nodeIp: nodeIpOf(flags, command),
    limits: nodeLimitsOf(flags, command),
    imageThresholds: imageThresholdsOf(flags, command),
    evictionHard: evictionHardOf(flags, command),
    reserved: reservedFrom(flags, command),
    proxy: proxyOf(flags, command),
    apiListen: apiListenOf(flags, command),
    replicas: replicasOf(flags.replicas, command),
    liveness: livenessOf(flags, command),
    factRetention: factRetentionOf(flags, command),
    historyRetention: retentionOf(flags, command),
    clusterLimits: clusterLimitsOf(flags, command),
    services: servicesOf(flags, command),
    loadBalancerPool: loadBalancerPoolOf(flags, command),
  };
}

/** Errors: `SETUP` if this user or machine cannot run the chosen runtime. */
export async function checkRuntime({ runtime, proxy }: Settings): Promise<void> {
  if (runtime !== 'containerd') return;
  if (process.getuid?.() !== 0)
    throw new TroupeError('SETUP', 'running containers needs root. Run as root, or try --runtime simulated.');
  await checkProxy(proxy);
}
