// Recovers the flags of a plan that 0.1.0 wrote, which has only their effects. New flags need no entry here.
export type Flags = Readonly<Record<string, string | boolean | readonly string[]>>;

interface Address {
  readonly address: string;
  readonly port?: number;
}

type Numbers<Name extends string> = Readonly<Partial<Record<Name, number>>>;

export interface Settings {
  readonly node?: string;
  readonly runtime?: string;
  readonly joined?: { readonly role: string };
  readonly listen?: Address;
  readonly apiListen?: Address;
  readonly syncAlways?: boolean;
  readonly replicas?: number;
  readonly criSocket?: string;
  readonly nodeIp?: string;
  readonly registryMirrors?: Readonly<Record<string, string>>;
  readonly limits?: Numbers<'logFileBytes' | 'logFiles' | 'podProcesses' | 'pressureTransitionMs'>;
  readonly imageThresholds?: Numbers<'highPercent' | 'lowPercent'>;
  readonly evictionHard?: readonly (Numbers<'amount' | 'percent'> & {
    readonly signal: string;
    readonly isDefault?: boolean;
  })[];
  readonly reserved?: Numbers<'cpuMillis' | 'memoryBytes' | 'storageBytes' | 'processes'>;
  readonly proxy?: { readonly mode?: string; readonly scheduler?: string };
  readonly liveness?: Numbers<'silentMs' | 'evictEveryMs'>;
  readonly services?: { readonly network?: string; readonly nodePorts?: string };
  readonly loadBalancerPool?: string;
}

export function flagsOf(plan: Settings): Flags {
  const { limits, liveness, services, imageThresholds, proxy } = plan;
  const mirrors = Object.entries(plan.registryMirrors ?? {}).map(([name, url]) => `${name}=${url}`);
  const values = {
    node: plan.joined ? undefined : plan.node,
    runtime: plan.joined?.role === 'host' ? undefined : plan.runtime,
    listen: addressText(plan.listen),
    apiListen: addressText(plan.apiListen),
    syncAlways: plan.syncAlways || undefined,
    replicas: plan.replicas,
    criSocket: plan.criSocket,
    nodeIp: plan.nodeIp,
    registryMirror: mirrors.length > 0 ? mirrors : undefined,
    containerLogMaxSize: limits?.logFileBytes,
    containerLogMaxFiles: limits?.logFiles,
    podMaxPids: limits?.podProcesses,
    evictionPressureTransitionPeriod: withUnit(limits?.pressureTransitionMs, 'ms'),
    imageGcHighThreshold: imageThresholds?.highPercent,
    imageGcLowThreshold: imageThresholds?.lowPercent,
    evictionHard: plan.evictionHard
      ?.filter((one) => !one.isDefault)
      .map((one) => `${one.signal}<${one.amount ?? `${one.percent}%`}`)
      .join(),
    // The plan has only the sum of --system-reserved and --kube-reserved.
    systemReserved: plan.reserved && reservedText(plan.reserved),
    proxyMode: proxy?.mode,
    ipvsScheduler: proxy?.scheduler,
    nodeMonitorGracePeriod: withUnit(liveness?.silentMs, 'ms'),
    nodeEvictionRate: liveness?.evictEveryMs && 1_000 / liveness.evictEveryMs,
    serviceClusterIpRange: services?.network,
    serviceNodePortRange: services?.nodePorts,
    loadBalancerPool: plan.loadBalancerPool,
  };
  return Object.fromEntries(
    Object.entries(values).flatMap(([name, value]) =>
      value === undefined ? [] : [[name, typeof value === 'number' ? String(value) : value]],
    ),
  );
}

function withUnit(amount: number | undefined, unit: string): string | undefined {
  return amount === undefined ? undefined : `${amount}${unit}`;
}

function addressText(listen: Address | undefined): string | undefined {
  if (listen?.port === undefined) return listen?.address;
  return `${listen.address.includes(':') ? `[${listen.address}]` : listen.address}:${listen.port}`;
}

function reservedText(reserved: NonNullable<Settings['reserved']>): string {
  const { cpuMillis = 0, memoryBytes = 0, storageBytes = 0, processes = 0 } = reserved;
  return `cpu=${cpuMillis}m,memory=${memoryBytes},ephemeral-storage=${storageBytes},pid=${processes}`;
}
