// The nftables table that delays, drops and refuses the traffic of pods and nodes, for one machine. Pure.
//
// The rules run after a Service has been translated and before masquerading. There, requests and replies both carry the
// addresses of the real client and backend. The rules ignore the state of a connection, so they hit open ones too.
//
// A connection to a NodePort, a load balancer or a host port is masqueraded on its way, so the receiver's machine does
// not see the sender's address. A pod's machine therefore tags its packets in the DSCP field, which NAT leaves alone.
//
// Probes are known by their source, the gateway address of a node's bridge. The agent's go directly to a pod of that
// node. Those with which the lab measures availability go through a Service, or come from another node.
import { VXLAN_PORT } from '../../../actors/node/ports/routes.ts';

export const TRAFFIC_TABLE = 'ip troupe-lab';
/** The upper half of a packet's mark is its delay in milliseconds. */
export const DELAY_MASK = '0xffff0000';
export const MAX_DELAY_MS = 0xffff;
/** The DSCP field has six bits, and 0 is no tag. */
export const MAX_TAG = 63;
/** Service rules use 0x4000, and host ports 0x2000. */
const DROP_MARK = '0x8000';
/** A bit of a connection's mark. */
const REFUSED_MARK = '0x8000';
const IS_SYN = 'tcp flags & (syn | ack) == syn';
/**
 * `tcp flags set` also writes the header's length, and Linux 7.3 then skips the rule. A raw write does not update the
 * checksum, so the unused urgent pointer takes away the 2 that the flags have gained.
 */
const SYN_TO_RESET = '@th,104,8 set @th,104,8 ^ 0x06 @th,144,16 set 0xfffd';
/** The TCP segments without data, by the length of their header in words. */
const WITHOUT_DATA = Array.from({ length: 11 }, (_, index) => index + 5).map(
  (words) => `tcp doff ${words} ip length ${20 + 4 * words}`,
);
/** Just before the mangle table, which queues the marked packets. */
const PRIORITY = -160;
const LOSS_STEPS = 1_000_000;

export type Endpoint =
  /** `name` is `namespace/name`, and `machine` is where the pod ran when the fault started. */
  | { readonly kind: 'Pod'; readonly name: string; readonly machine: string }
  /** The addresses are the machine's own and its pod CIDR. */
  | { readonly kind: 'Node'; readonly machine: string; readonly addresses: readonly string[] };

export interface Traffic {
  /** The endpoints of one side have the same kind. */
  readonly targets: readonly Endpoint[];
  /** Absent: everything outside each target. */
  readonly peers?: readonly Endpoint[];
  readonly direction: 'both' | 'in' | 'out';
  readonly port?: number;
}

export interface TrafficFault extends Traffic {
  readonly type: 'traffic';
  readonly effect:
    | { readonly delayMs: number }
    | { readonly lossPercent: number }
    | { readonly refuses: true };
  /** A delay or loss spares the TCP segments without data, so that the other direction keeps working. */
  readonly isDataOnly?: boolean;
  /** By node. A fault affects the probes from these addresses. None is its first hit, and the lab's are not counted. */
  readonly gateways?: Readonly<Record<string, string>>;
}

/** The lease names the fault's counter. */
export type LeasedTraffic = TrafficFault & { readonly lease: string };

interface Located {
  readonly machine: string;
  readonly addresses: readonly string[];
}

export interface PodAddress extends Located {
  /** `namespace/name` */
  readonly pod: string;
}

/** By `namespace/name`. A pod whose number exceeds `MAX_TAG` is known only by its address. */
export type SenderTags = Readonly<Record<string, number>>;

export interface TableOptions {
  readonly machine: string;
  readonly bridge: string;
  readonly faults: readonly LeasedTraffic[];
  /** Faults whose counters and chains are deleted. */
  readonly ended: readonly LeasedTraffic[];
  /** The sandboxes of all machines. */
  readonly pods: readonly PodAddress[];
  readonly tags: SenderTags;
}

export const endpointsOf = ({ targets, peers = [] }: TrafficFault): Endpoint[] => [...targets, ...peers];
export const namesPods = (fault: TrafficFault) => endpointsOf(fault).some(({ kind }) => kind === 'Pod');
export const delayOf = ({ effect }: TrafficFault) => ('delayMs' in effect ? effect.delayMs : 0);
export const lossOf = ({ effect }: TrafficFault) => ('lossPercent' in effect ? effect.lossPercent : 0);
/** Names the counter of the affected packets that carry data or ask for a connection, except those of probes. */
export const hitCounterName = (lease: string) => `${lease}_hit`;

const counterNames = ({ lease }: LeasedTraffic) => [lease, hitCounterName(lease)];
const podNames = (side: readonly Endpoint[]) => side.flatMap((one) => (one.kind === 'Pod' ? one.name : []));
const tagsOf = (pods: readonly string[], tags: SenderTags) =>
  pods.flatMap((pod) => tags[pod] ?? []).filter((tag) => tag <= MAX_TAG);

/** Only a fault between two sets of pods needs tags. */
export function taggedPods(fault: TrafficFault): string[] {
  const endpoints = endpointsOf(fault);
  return fault.peers && endpoints.every(({ kind }) => kind === 'Pod') ? podNames(endpoints) : [];
}

/**
 * Replaces the rules in one transaction. The table itself stays, because deleting it would reset the counters and make
 * the kernel drop the packets that are being delayed.
 */
export function trafficScript(options: TableOptions): string {
  const { machine, bridge, faults, ended, pods, tags } = options;
  const hook = (name: string, rules: readonly string[]) =>
    chain(name, [`type filter hook ${name} priority ${PRIORITY}; policy accept;`, ...rules]);
  const known = pods.filter((pod) => pod.machine === machine);
  const isUnknown = known.length > 0 ? `ip saddr != ${addressSet(known)}` : '';
  const used = tagsOf(Object.keys(tags), tags);
  const clearTag = used.length > 0 ? [`ip dscp { ${used.join(', ')} } ip dscp set 0`] : [];
  const fromPods = [
    // A new sandbox may belong to a pod of a fault, so it can send nothing until the rules know its address.
    ...(faults.some(namesPods) ? [`${isUnknown} drop`] : []),
    ...clearTag,
    ...known.flatMap((one) =>
      tagsOf([one.pod], tags).map((tag) => `ip saddr ${addressSet([one])} ip dscp set ${tag}`),
    ),
  ];
  return [
    `add table ${TRAFFIC_TABLE}`,
    `flush table ${TRAFFIC_TABLE}`,
    ...ended
      .flatMap(counterNames)
      .flatMap((name) =>
        ['add counter', 'delete counter', 'add chain', 'delete chain'].map(
          (verb) => `${verb} ${TRAFFIC_TABLE} ${name}`,
        ),
      ),
    `table ${TRAFFIC_TABLE} {`,
    ...faults.flatMap(counterNames).map((name) => `counter ${name} {\n}`),
    ...faults.map((fault) => countingChain(fault, machine)),
    ...effectChains(faults),
    chain('faults', [
      // The packet inside the tunnel passes these rules itself.
      `udp dport ${VXLAN_PORT} accept`,
      // All faults count a packet before one drops it, so that a fault has hits even if another covers it.
      ...faults.flatMap((fault) => matchesOf(fault, options).map((match) => `${match} jump ${fault.lease}`)),
      `meta mark & ${DROP_MARK} != 0 drop`,
      // The server's answer becomes a reset. That of `reject` would leave a bridge without the Service's address.
      ...(faults.some(({ effect }) => 'refuses' in effect)
        ? [`tcp flags & (syn | ack) == syn | ack ct mark & ${REFUSED_MARK} != 0 ${SYN_TO_RESET}`]
        : []),
    ]),
    hook(
      'prerouting',
      fromPods.map((rule) => `iifname "${bridge}" ${rule}`),
    ),
    hook('output', clearTag),
    hook('input', ['iifname != "lo" jump faults']),
    hook('postrouting', ['oifname != "lo" jump faults']),
    '}\n',
  ].join('\n');
}

function countingChain({ lease, gateways = {} }: LeasedTraffic, machine: string): string {
  const name = hitCounterName(lease);
  const skip = (addresses: readonly string[], match = '') =>
    addresses.length > 0 ? [`ct original ip saddr { ${addresses.join(', ')} } ${match} return`] : [];
  const all = Object.values(gateways);
  const remote = all.filter((address) => address !== gateways[machine]);
  return chain(name, [
    ...skip(all, 'ct status dnat'),
    ...skip(remote),
    `counter name ${lease}`,
    ...skip(all),
    `${IS_SYN} counter name ${name} return`,
    ...WITHOUT_DATA.map((match) => `${match} return`),
    `counter name ${name}`,
  ]);
}

/** The packets between the fault's sides that it leaves alone. */
function sparedBy(fault: TrafficFault): string[] {
  const { port, effect, isDataOnly } = fault;
  // Without the set, nftables 1.0.6 merges the two comparisons into one of both ports. No packet has the port 0.
  const otherPorts = port
    ? ['meta l4proto != { tcp, udp }', `th sport != ${port} th dport != { 0, ${port} }`]
    : [];
  if ('refuses' in effect) return [...otherPorts, 'meta l4proto != tcp', IS_SYN.replace('==', '!=')];
  const steps = 'lossPercent' in effect ? Math.round((effect.lossPercent / 100) * LOSS_STEPS) : LOSS_STEPS;
  const byChance = steps < LOSS_STEPS ? [`numgen random mod ${LOSS_STEPS} >= ${steps}`] : [];
  return [...otherPorts, ...(isDataOnly ? WITHOUT_DATA : []), ...byChance];
}

/** nftables cannot add, so a delay has one rule for each sum that the delays before it can have left in the mark. */
function effectChains(faults: readonly LeasedTraffic[]): string[] {
  const sums = new Set([0]);
  const markOf = (delayMs: number) => delayMs * 0x10000;
  return faults.map((fault) => {
    const count = [
      ...sparedBy(fault).map((match) => `${match} return`),
      `jump ${hitCounterName(fault.lease)}`,
    ];
    if ('refuses' in fault.effect)
      return chain(fault.lease, [...count, `ct mark set ct mark | ${REFUSED_MARK}`]);
    if ('lossPercent' in fault.effect)
      return chain(fault.lease, [...count, `meta mark set meta mark | ${DROP_MARK}`]);
    const plusDelay = (sum: number) => Math.min(MAX_DELAY_MS, sum + delayOf(fault));
    const addDelay = () => {
      for (const sum of [...sums]) sums.add(plusDelay(sum));
    };
    // Without peers, a packet between two targets is delayed at both.
    if (!fault.peers) addDelay();
    const rules = [...sums].map((sum) => {
      const marked = `meta mark & 0xffff | ${markOf(plusDelay(sum))}`;
      return `meta mark & ${DELAY_MASK} == ${markOf(sum)} meta mark set ${marked} return`;
    });
    addDelay();
    return chain(fault.lease, [...count, ...rules]);
  });
}

/** The packets of the fault that this machine handles. */
export function matchesOf(
  fault: TrafficFault,
  { machine, pods, tags }: Pick<TableOptions, 'machine' | 'pods' | 'tags'>,
): string[] {
  const locate = (side: readonly Endpoint[]) =>
    side.flatMap((one): Located[] =>
      one.kind === 'Node' ? [one] : pods.filter(({ pod }) => pod === one.name),
    );
  const local = (side: readonly Located[]) => side.filter((one) => one.machine === machine);
  const targets = locate(fault.targets);
  const directions = fault.direction === 'both' ? ['in', 'out'] : [fault.direction];
  const byAddress = directions.flatMap((direction) => {
    const [own, other] = direction === 'in' ? ['daddr', 'saddr'] : ['saddr', 'daddr'];
    if (!fault.peers)
      return local(targets).map(
        (one) => `ip ${own} ${addressSet([one])} ip ${other} != ${addressSet([one])}`,
      );
    const peers = locate(fault.peers);
    const between = (near: readonly Located[], far: readonly Located[]) =>
      near.length > 0 && far.length > 0
        ? [
            `ip ${own} ${addressSet(near)} ip ${other} ${addressSet(far)} ip ${other} != ${addressSet(targets)}`,
          ]
        : [];
    const [isTargetPod, isPeerPod] = [fault.targets, fault.peers].map(([first]) => first?.kind === 'Pod');
    // Both ends enforce a partition of pods, because the machines learn a new address at different times.
    if (isTargetPod && isPeerPod && lossOf(fault) === 100) return between(targets, peers);
    // Otherwise exactly one machine handles a packet. Only a pod's own machine sees it before masquerading. Between
    // equal kinds it is the receiver's, since the kernel would tell a local sender about a dropped packet.
    const isAtTarget = isTargetPod === isPeerPod ? direction === 'in' : isTargetPod;
    return isAtTarget ? between(local(targets), peers) : between(targets, local(peers));
  });
  if (taggedPods(fault).length === 0) return byAddress;
  const byTag = directions.flatMap((direction) => {
    const [from, to] = direction === 'in' ? [fault.peers!, fault.targets] : [fault.targets, fault.peers!];
    const senderTags = tagsOf(podNames(from), tags);
    const receivers = local(locate(to));
    if (senderTags.length === 0 || receivers.length === 0) return [];
    const isMasqueraded = `ip saddr != ${addressSet(locate(from))}`;
    return `ip daddr ${addressSet(receivers)} ${isMasqueraded} ip dscp { ${senderTags.join(', ')} }`;
  });
  return [...byAddress, ...byTag];
}

function addressSet(side: readonly Located[]): string {
  return `{ ${[...new Set(side.flatMap(({ addresses }) => addresses))].join(', ')} }`;
}

function chain(name: string, rules: readonly string[]): string {
  return `chain ${name} {\n${rules.join('\n')}\n}`;
}
