// Network partitions as a list of cuts, each blocking one direction, and the nftables rules on the switch's ports that
// enforce them. Packets are dropped by sender as they leave the switch, so a machine never sees its own link go down.
// All functions are pure.
import { type LabPlan, macOf } from './plan.ts';

/** Matches every machine. */
export const ALL = '*';

/** Blocks all traffic in one direction. Both ends are machine names or {@link ALL}. */
export interface Cut {
  readonly from: string;
  readonly to: string;
}

export interface PartitionOptions {
  readonly machines: readonly string[];
  /** The machines on the other side of the partition. Empty means all. */
  readonly others: readonly string[];
  /** Blocks only the traffic that the machines receive (`in`) or send (`out`). */
  readonly oneWay?: 'in' | 'out';
}

/** Counts the IPv4 packets that cutting off one machine drops. */
export interface CutCounter extends Pick<PartitionOptions, 'oneWay'> {
  readonly name: string;
  readonly machine: string;
  /** The count so far, which replacing the table would reset. */
  readonly packets: number;
}

export function partitionCuts({ machines, others, oneWay }: PartitionOptions): Cut[] {
  const peers = others.length === 0 ? [ALL] : others;
  const cuts: Cut[] = [];
  for (const machine of machines) {
    for (const other of peers) {
      if (other === machine) continue;
      if (oneWay !== 'in') cuts.push({ from: machine, to: other });
      if (oneWay !== 'out') cuts.push({ from: other, to: machine });
    }
  }
  return cuts;
}

/** Merges two lists of cuts without duplicates. */
export function mergeCuts(before: readonly Cut[], more: readonly Cut[]): Cut[] {
  const isIn = (cut: Cut, list: readonly Cut[]) =>
    list.some(({ from, to }) => from === cut.from && to === cut.to);
  const all: Cut[] = [];
  for (const cut of [...before, ...more]) if (!isIn(cut, all)) all.push(cut);
  return all;
}

/** The cuts that remain after healing these machines. An empty list heals all machines. */
export function cutsAfterHealing(cuts: readonly Cut[], machines: readonly string[]): Cut[] {
  if (machines.length === 0) return [];
  return cuts.filter(({ from, to }) => !machines.includes(from) && !machines.includes(to));
}

/**
 * An nftables script that replaces the table in one transaction. `ports` lists the connected ports. Other ports get
 * their rules when they are connected.
 */
export function cutTable(
  plan: LabPlan,
  cuts: readonly Cut[],
  ports: readonly string[],
  counters: readonly CutCounter[] = [],
): string {
  const count = (port: string, direction: 'in' | 'out') =>
    counters
      .filter(({ machine, oneWay = direction }) => machine === port && oneWay === direction)
      .map(({ name }) => `ether type ip counter name ${name}`);
  const chains = plan.machines
    .filter(({ name }) => ports.includes(name))
    .flatMap(({ name }) => [
      ...chain(
        name,
        'ingress',
        cuts.some(({ from, to }) => from === name && to === ALL) ? [...count(name, 'out'), 'drop'] : [],
      ),
      ...chain(name, 'egress', [...count(name, 'in'), ...egressRules(plan, cuts, name)]),
    ]);
  const lines = [
    ...counters.map(({ name, packets }) => `  counter ${name} { packets ${packets} bytes 0; }`),
    ...chains,
  ];
  return `add table netdev cuts\ndelete table netdev cuts\ntable netdev cuts {\n${lines.join('\n')}\n}\n`;
}

function egressRules(plan: LabPlan, cuts: readonly Cut[], name: string): string[] {
  return cuts
    .filter(({ to }) => to === name)
    .flatMap(({ from }) => {
      if (from === ALL) return ['drop'];
      const sender = plan.machines.find((machine) => machine.name === from);
      // Frames from the same segment have the sender's MAC address. Routed packets have only its source IP.
      return sender ? [`ether saddr ${macOf(sender.address)} drop`, `ip saddr ${sender.address} drop`] : [];
    });
}

function chain(port: string, hook: 'ingress' | 'egress', rules: readonly string[]): string[] {
  if (rules.length === 0) return [];
  const head = `    type filter hook ${hook} device "${port}" priority 0; policy accept;`;
  // ARP needs both directions, so dropping it would make a one-way cut two-way once the neighbor cache expires.
  const lines = ['ether type arp accept', ...rules];
  return [`  chain ${hook}_${port} {`, head, ...lines.map((rule) => `    ${rule};`), '  }'];
}
