// Checks whether the computer's firewall drops traffic from or to pods. Docker and ufw set a default drop policy.
// The node opens the FORWARD chain of iptables itself. Any other chain is reported with the command that opens it.

import type { NodeConfig } from '../../actors/node/agent/real/node-config.ts';
import {
  addsForwardChain,
  newNodeDefaults,
  storedNodeDefaults,
} from '../../actors/node/agent/real/node-defaults.ts';
import { forwardChainName, LEGACY_TABLES } from '../../actors/node/drivers/network/forward-chain.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { orElse } from '../../schemas/errors.ts';
import { contains } from '../../schemas/ipv4-range.ts';
import { nodeResourceNames, statePaths } from '../state/state-directory.ts';
import { type Check, type ComputerProbe, ok, warning } from './check.ts';

type AddressField = 'saddr' | 'daddr';

/** For each hook, the directions that pods need, and the impact if they are dropped. */
const HOOK_REQUIREMENTS: Readonly<
  Record<string, { readonly addressFields: readonly AddressField[]; readonly impact: string }>
> = {
  forward: { addressFields: ['saddr', 'daddr'], impact: 'pods and Services may be unreachable' },
  input: { addressFields: ['saddr'], impact: 'pods may be unable to reach cluster DNS' },
};

interface Rule {
  readonly chain: string;
  /** `accept`, or the chain to jump to. */
  readonly target?: string;
  /**
   * The rule's only condition: the address `field` must be in `range`. Null for any other condition; undefined if
   * the rule matches all packets.
   */
  readonly condition?: { readonly field: AddressField; readonly range: string } | null;
}

/** A chain with a drop policy. */
interface DropPolicyChain {
  /** A table such as `ip filter`, or `iptables-legacy`. */
  readonly table: string;
  readonly name: string;
  readonly hook: string;
  /** The rules of the whole table. */
  readonly rules: readonly Rule[];
}

interface OwnChain {
  readonly name: string;
  /** False for a node whose defaults lack the chain. */
  readonly isEnabled: boolean;
}

const ENABLE_CHAIN =
  'To let the node accept it, which also opens node ports and host ports, start it with ' +
  '--no-disable-forward-chain or disableForwardChain: false';

/** Undefined if a setting turns the chain off. */
export function ownChainOf(directory: string, config: NodeConfig): OwnChain | undefined {
  if (config.disableForwardChain) return undefined;
  const stored = orElse(undefined, () => storedNodeDefaults(statePaths(directory).node));
  return {
    name: forwardChainName(nodeResourceNames(directory).bridge),
    isEnabled: addsForwardChain(config, stored ?? newNodeDefaults()),
  };
}

/** Returns no check if the rules cannot be read, for lack of nftables or of privileges. */
export async function firewallChecks(
  probe: ComputerProbe,
  podNetwork: string = POD_NETWORK,
  ownChain?: OwnChain,
): Promise<Check[]> {
  const { exitCode, stdout } = await probe.run('nft', ['-j', 'list', 'chains']);
  const isListed = exitCode === 0;
  const dropping = [
    ...(isListed ? await nftDropChains(probe, stdout) : []),
    ...(await legacyDropChains(probe)),
  ];
  const checks: Check[] = [];
  for (const chain of dropping) {
    const canOpen = ownChain !== undefined && (await isIptablesForward(probe, chain));
    const problem = checkChain(chain, podNetwork);
    if (canOpen && ownChain.isEnabled) checks.push(checkOwnChain(chain, ownChain.name));
    else if (problem)
      checks.push(canOpen ? { ...problem, found: `${problem.found}. ${ENABLE_CHAIN}` } : problem);
  }
  if (checks.length > 0 || !isListed) return checks;
  return [ok('firewall', 'no policy drops pod traffic')];
}

/** iptables-nft refuses a chain that has rules which only nft can express. */
async function isIptablesForward(probe: ComputerProbe, { table, name }: DropPolicyChain): Promise<boolean> {
  if (name !== 'FORWARD') return false;
  if (table !== 'ip filter') return table === LEGACY;
  return (await probe.run('iptables-nft', ['-S', name])).stdout.includes('-P FORWARD DROP');
}

function checkOwnChain({ table, name, rules }: DropPolicyChain, ownChain: string): Check {
  const policy = `${table} ${name} has a drop policy`;
  if (rules.some(({ target }) => target === ownChain))
    return ok('firewall', `${policy}, and the chain ${ownChain} accepts the traffic of pods and Services`);
  return warning(
    'firewall',
    `${policy}: the node adds the chain ${ownChain}, which accepts the traffic of pods and Services. ` +
      '--disable-forward-chain turns this off',
  );
}

function checkChain({ table, name, hook, rules }: DropPolicyChain, podNetwork: string): Check | undefined {
  const { addressFields, impact } = HOOK_REQUIREMENTS[hook]!;
  const lacking = addressFields.filter((field) => !accepts(rules, name, field, podNetwork));
  if (lacking.length === 0) return undefined;
  const isUfw = rules.some(({ chain }) => chain.startsWith('ufw-'));
  const fixes = lacking.map((field) => {
    const isFrom = field === 'saddr';
    if (isUfw) return `ufw ${hook === 'input' ? '' : 'route '}allow ${isFrom ? 'from' : 'to'} ${podNetwork}`;
    if (table === LEGACY) return `${LEGACY} -I ${name} ${isFrom ? '-s' : '-d'} ${podNetwork} -j ACCEPT`;
    return `nft insert rule ${table} ${name} ip ${field} ${podNetwork} accept`;
  });
  const directions = lacking.map((field) => (field === 'saddr' ? 'from' : 'to')).join(' and ');
  const traffic = `all traffic ${directions} ${podNetwork}`;
  const found = `${table} ${name} has a drop policy, and no rule accepts ${traffic}: ${impact}`;
  return warning('firewall', found, fixes.join(' && '));
}

/** Returns true if a rule reachable from chain `first` accepts all packets with a pod address in the `wanted` field. */
function accepts(rules: readonly Rule[], first: string, wanted: AddressField, podNetwork: string): boolean {
  const reached = new Set([first]);
  // The iteration also visits chains that are added to the set during the loop.
  for (const name of reached) {
    for (const { chain, target, condition } of rules) {
      if (chain !== name || target === undefined) continue;
      const isAll =
        condition === undefined || (condition?.field === wanted && contains(condition.range, podNetwork));
      if (target !== 'accept') reached.add(target);
      else if (isAll) return true;
    }
  }
  return false;
}

interface NftEntry {
  readonly chain?: {
    readonly family: string;
    readonly table: string;
    readonly name: string;
    readonly hook?: string;
    readonly policy?: string;
  };
  readonly rule?: { readonly chain: string; readonly expr: readonly Expression[] };
}

interface Expression {
  readonly accept?: null;
  readonly jump?: { readonly target: string };
  readonly goto?: { readonly target: string };
  readonly match?: {
    readonly op: string;
    readonly left: { readonly payload?: { readonly protocol?: string; readonly field?: string } };
    readonly right: { readonly prefix?: { readonly addr: string; readonly len: number } };
  };
  readonly counter?: unknown;
}

const parseNftJson = (text: string) => (JSON.parse(text) as { nftables: readonly NftEntry[] }).nftables;

/** Finds the chains with a drop policy in nftables, which includes those of iptables-nft. */
async function nftDropChains(probe: ComputerProbe, chains: string): Promise<DropPolicyChain[]> {
  const found: DropPolicyChain[] = [];
  for (const { chain } of parseNftJson(chains)) {
    const { family = '', table = '', name = '', hook = '', policy } = chain ?? {};
    if (policy !== 'drop' || !(hook in HOOK_REQUIREMENTS) || !['ip', 'inet'].includes(family)) continue;
    const { exitCode, stdout } = await probe.run('nft', ['-j', 'list', 'table', family, table]);
    if (exitCode !== 0) continue;
    const rules = parseNftJson(stdout).flatMap(({ rule }) =>
      rule ? [parseRule(rule.chain, rule.expr)] : [],
    );
    found.push({ table: `${family} ${table}`, name, hook, rules });
  }
  return found;
}

function parseRule(chain: string, all: readonly Expression[]): Rule {
  const last = all.at(-1) ?? {};
  const target = 'accept' in last ? 'accept' : (last.jump ?? last.goto)?.target;
  const [first, ...more] = all.slice(0, -1).filter((one) => !('counter' in one));
  if (!first) return { chain, target };
  const { op, left, right } = first.match ?? {};
  const { protocol, field } = left?.payload ?? {};
  const isAddressMatch = op === '==' && protocol === 'ip' && (field === 'saddr' || field === 'daddr');
  if (!isAddressMatch || !right?.prefix || more.length > 0) return { chain, target, condition: null };
  return { chain, target, condition: { field, range: `${right.prefix.addr}/${right.prefix.len}` } };
}

const LEGACY = 'iptables-legacy';
const LEGACY_RULE = /^-A (\S+)(?: -([sd]) (\S+))?( .+)? -[jg] (\S+)/;

async function legacyDropChains(probe: ComputerProbe): Promise<DropPolicyChain[]> {
  const tables = (await probe.read(LEGACY_TABLES)) ?? '';
  if (!/^filter$/m.test(tables)) return [];
  const { exitCode, stdout } = await probe.run(LEGACY, ['-S']);
  if (exitCode !== 0) return [];
  const lines = stdout.split('\n');
  const rules = lines.flatMap((line): Rule[] => {
    const [, chain, flag, range = '', more, to = ''] = LEGACY_RULE.exec(line) ?? [];
    if (chain === undefined) return [];
    const target = to === 'ACCEPT' ? 'accept' : to;
    if (more !== undefined) return [{ chain, target, condition: null }];
    return [
      { chain, target, ...(flag && { condition: { field: flag === 's' ? 'saddr' : 'daddr', range } }) },
    ];
  });
  return lines.flatMap((line) => {
    const [, name] = /^-P (FORWARD|INPUT) DROP$/.exec(line) ?? [];
    return name === undefined ? [] : [{ table: LEGACY, name, hook: name.toLowerCase(), rules }];
  });
}
