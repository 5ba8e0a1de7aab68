// Checks whether the computer's firewall drops traffic from or to pods. Docker and ufw set a default drop policy, and
// firewalld ends its chains with a rule that rejects. The node opens a drop policy of iptables' FORWARD chain itself.
// Anything else is reported with the command that opens it. No pod exists yet that could send a packet, so the check
// follows the rules that match all traffic of the pod network.

import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import {
  addsForwardChain,
  type NodeDefaults,
  newNodeDefaults,
} from '../../drivers/computer/node-defaults.ts';
import { forwardChainName, LEGACY_TABLES } from '../../drivers/network/forward-chain.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { contains } from '../../schemas/ipv4-range.ts';
import { nodeResourceNames } from '../state/state-directory.ts';
import { type Check, type ComputerProbe, ok, warning } from './check.ts';
import { existingDefaults } from './node-choices.ts';

type AddressField = 'saddr' | 'daddr';

/** For each hook, the directions that pods need, and the impact if they are dropped. */
const HOOK_REQUIREMENTS: Readonly<
  Record<string, { readonly addressFields: readonly AddressField[]; readonly impact: string }>
> = {
  forward: { addressFields: ['saddr', 'daddr'], impact: 'pods and Services may be unreachable' },
  input: { addressFields: ['saddr'], impact: 'pods may be unable to reach cluster DNS and NATS' },
};

interface Rule {
  readonly chain: string;
  /** `drop` stands for a rejection too. */
  readonly verdict?: 'accept' | 'drop' | 'return';
  /** The chain to jump or go to. */
  readonly target?: string;
  readonly isGoto?: boolean;
  /**
   * The rule's only condition: the address `field` must be in `range`. Null for any other condition; undefined if
   * the rule matches all packets.
   */
  readonly condition?: { readonly field: AddressField; readonly range: string } | null;
}

/** A chain at one of the hooks that pods need. */
interface BaseChain {
  /** A table such as `ip filter`, or `iptables-legacy`. */
  readonly table: string;
  readonly name: string;
  readonly hook: string;
  readonly hasDropPolicy: boolean;
  /** The rules of the whole table. */
  readonly rules: readonly Rule[];
}

const LEGACY = 'iptables-legacy';
const FIREWALLD = 'inet firewalld';
const NODE_TABLE = /^troupe[0-9a-f]{9}\b/;
const IPTABLES_RULE = /^-A (\S+)(?: -([sd]) (\S+))?( .+)? -([jg]) (\S+)/;
const IPTABLES_COMMENT = / -m comment --comment (?:"(?:\\.|[^"\\])*"|\S+)/g;
const VERDICTS: ReadonlyMap<string, Rule['verdict']> = new Map([
  ['ACCEPT', 'accept'],
  ['DROP', 'drop'],
  ['REJECT', 'drop'],
  ['RETURN', 'return'],
]);

interface OwnChain {
  readonly name: string;
  /** False for a node whose defaults lack the chain. */
  readonly isEnabled: boolean;
}

const ENABLE_CHAIN =
  'To let the node accept it, which also opens node ports and host ports, start it with ' +
  '--no-disable-forward-chain or disableForwardChain: false';

/** The defaults that the node has, or would get. */
export function defaultsOf(directory: string): NodeDefaults {
  return existingDefaults(directory) ?? newNodeDefaults();
}

/** Undefined if a setting turns the chain off. */
export function ownChainOf(directory: string, config: NodeConfig): OwnChain | undefined {
  if (config.disableForwardChain) return undefined;
  return {
    name: forwardChainName(nodeResourceNames(directory).bridge),
    isEnabled: addsForwardChain(config, defaultsOf(directory)),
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
  const chains = [...(isListed ? await nftChains(probe, stdout) : []), ...(await legacyChains(probe))];
  const checks: Check[] = [];
  for (const chain of chains) {
    // The node's chain comes after every rule, so it helps only against the policy.
    const dropsByPolicy = chain.hasDropPolicy && !dropsByRule(chain, podNetwork);
    const canOpen = ownChain !== undefined && dropsByPolicy && (await isIptablesForward(probe, chain));
    const problem = checkChain(chain, podNetwork);
    if (canOpen && ownChain.isEnabled) checks.push(checkOwnChain(chain, ownChain.name));
    else if (problem)
      checks.push(canOpen ? { ...problem, found: `${problem.found}. ${ENABLE_CHAIN}` } : problem);
  }
  if (checks.length > 0 || !isListed) return checks;
  return [ok('firewall', 'no policy drops pod traffic')];
}

/** iptables-nft refuses a chain that has rules which only nft can express. */
async function isIptablesForward(probe: ComputerProbe, { table, name }: BaseChain): Promise<boolean> {
  if (name !== 'FORWARD') return false;
  if (table !== 'ip filter') return table === LEGACY;
  return (await probe.run('iptables-nft', ['-S', name])).stdout.includes('-P FORWARD DROP');
}

function checkOwnChain({ table, name, rules }: BaseChain, ownChain: string): Check {
  const policy = `${table} ${name} has a drop policy`;
  if (rules.some(({ target }) => target === ownChain))
    return ok('firewall', `${policy}, and the chain ${ownChain} accepts the traffic of pods and Services`);
  return warning(
    'firewall',
    `${policy}: the node adds the chain ${ownChain}, which accepts the traffic of pods and Services. ` +
      '--disable-forward-chain turns this off',
  );
}

function checkChain(chain: BaseChain, podNetwork: string): Check | undefined {
  const { table, name, hook, hasDropPolicy, rules } = chain;
  const lacking = neededFields(chain).filter((field) => {
    const verdict = verdictOf(rules, name, field, podNetwork);
    return verdict === undefined ? hasDropPolicy : verdict === 'drop';
  });
  if (lacking.length === 0) return undefined;
  const isUfw = rules.some(({ chain }) => chain.startsWith('ufw-'));
  const isByRule = dropsByRule(chain, podNetwork);
  const fixes = lacking.map((field) => {
    const isFrom = field === 'saddr';
    if (isUfw) return `ufw ${hook === 'input' ? '' : 'route '}allow ${isFrom ? 'from' : 'to'} ${podNetwork}`;
    if (table === FIREWALLD)
      return `firewall-cmd --permanent --zone=trusted --add-source=${podNetwork} && firewall-cmd --reload`;
    if (table === LEGACY) return `${LEGACY} -I ${name} ${isFrom ? '-s' : '-d'} ${podNetwork} -j ACCEPT`;
    return `nft insert rule ${table} ${name} ip ${field} ${podNetwork} accept`;
  });
  const directions = lacking.map((field) => (field === 'saddr' ? 'from' : 'to')).join(' and ');
  const traffic = `all traffic ${directions} ${podNetwork}`;
  const problem = isByRule
    ? `has a rule that drops or rejects what is left, and no earlier rule accepts ${traffic}`
    : `has a drop policy, and no rule accepts ${traffic}`;
  const found = `${table} ${name} ${problem}: ${HOOK_REQUIREMENTS[hook]!.impact}`;
  return warning('firewall', found, fixes.join(' && '));
}

/** firewalld itself accepts replies, and the traffic for Services. */
function neededFields({ table, hook }: BaseChain): readonly AddressField[] {
  return table === FIREWALLD ? ['saddr'] : HOOK_REQUIREMENTS[hook]!.addressFields;
}

function dropsByRule(chain: BaseChain, podNetwork: string): boolean {
  return neededFields(chain).some(
    (field) => verdictOf(chain.rules, chain.name, field, podNetwork) === 'drop',
  );
}

/**
 * The verdict of the first rule that decides about all packets with a pod address in the `wanted` field. Undefined if
 * the chain returns. The kernel refuses chains that form a loop.
 */
function verdictOf(
  rules: readonly Rule[],
  name: string,
  wanted: AddressField,
  podNetwork: string,
): 'accept' | 'drop' | undefined {
  let mayHaveReturned = false;
  for (const { chain, verdict, target, isGoto, condition } of rules) {
    if (chain !== name) continue;
    const isAll =
      condition === undefined || (condition?.field === wanted && contains(condition.range, podNetwork));
    if (!isAll) {
      mayHaveReturned ||= verdict === 'return';
      continue;
    }
    const result = target === undefined ? verdict : verdictOf(rules, target, wanted, podNetwork);
    if (result === 'drop' && mayHaveReturned) return undefined;
    if (result === 'accept' || result === 'drop') return result;
    if (result === 'return' || isGoto) return undefined;
  }
  return undefined;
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
  /** A match or target of iptables. Before 1.0.6, nft does not name it. */
  readonly xt?: { readonly name: string } | null;
  readonly jump?: { readonly target: string };
  readonly goto?: { readonly target: string };
  readonly match?: {
    readonly op: string;
    readonly left: { readonly payload?: { readonly protocol?: string; readonly field?: string } };
    readonly right: { readonly prefix?: { readonly addr: string; readonly len: number } };
  };
}

const parseNftJson = (text: string) => (JSON.parse(text) as { nftables: readonly NftEntry[] }).nftables;

/** Finds the chains of nftables, which include those of iptables-nft. */
async function nftChains(probe: ComputerProbe, listing: string): Promise<BaseChain[]> {
  const tables = new Map<string, Rule[] | undefined>();
  const found: BaseChain[] = [];
  for (const { chain } of parseNftJson(listing)) {
    const { family = '', table: tableName = '', name = '', hook = '', policy } = chain ?? {};
    if (!(hook in HOOK_REQUIREMENTS) || !['ip', 'inet'].includes(family) || NODE_TABLE.test(tableName))
      continue;
    const table = `${family} ${tableName}`;
    if (!tables.has(table)) tables.set(table, await nftRules(probe, family, tableName));
    const rules = tables.get(table);
    if (rules) found.push({ table, name, hook, hasDropPolicy: policy === 'drop', rules });
  }
  return found;
}

async function nftRules(probe: ComputerProbe, family: string, table: string): Promise<Rule[] | undefined> {
  const { exitCode, stdout } = await probe.run('nft', ['-j', 'list', 'table', family, table]);
  if (exitCode !== 0) return undefined;
  const rules = parseNftJson(stdout).flatMap(({ rule }) => rule ?? []);
  const hasUnnamed = rules.some(({ expr }) => expr.some(({ xt }) => xt === null));
  if (hasUnnamed && family === 'ip' && table === 'filter') {
    const listed = await probe.run('iptables-nft', ['-S']);
    if (listed.exitCode === 0) return parseIptablesRules(listed.stdout);
  }
  return rules.map(({ chain, expr }) => parseRule(chain, expr));
}

function parseRule(chain: string, all: readonly Expression[]): Rule {
  const last = all.at(-1) ?? {};
  const action = {
    chain,
    verdict: VERDICTS.get((last.xt?.name ?? Object.keys(last)[0] ?? '').toUpperCase()),
    target: (last.jump ?? last.goto)?.target,
    isGoto: 'goto' in last,
  };
  const isCondition = (one: Expression) => !('counter' in one || 'log' in one || one.xt?.name === 'comment');
  const [first, ...more] = all.slice(0, -1).filter(isCondition);
  if (!first) return action;
  const { op, left, right } = first.match ?? {};
  const { protocol, field } = left?.payload ?? {};
  const isAddressMatch = op === '==' && protocol === 'ip' && (field === 'saddr' || field === 'daddr');
  if (!isAddressMatch || !right?.prefix || more.length > 0) return { ...action, condition: null };
  return { ...action, condition: { field, range: `${right.prefix.addr}/${right.prefix.len}` } };
}

async function legacyChains(probe: ComputerProbe): Promise<BaseChain[]> {
  const tables = (await probe.read(LEGACY_TABLES)) ?? '';
  if (!/^filter$/m.test(tables)) return [];
  const { exitCode, stdout } = await probe.run(LEGACY, ['-S']);
  if (exitCode !== 0) return [];
  const rules = parseIptablesRules(stdout);
  return [...stdout.matchAll(/^-P (FORWARD|INPUT) (\w+)$/gm)].map(([, name = '', policy]) => ({
    table: LEGACY,
    name,
    hook: name.toLowerCase(),
    hasDropPolicy: policy === 'DROP',
    rules,
  }));
}

/** A target such as LOG counts as a chain without rules. */
function parseIptablesRules(listing: string): Rule[] {
  return listing.split('\n').flatMap((line): Rule[] => {
    const [, chain, flag, range = '', more, how, to = ''] =
      IPTABLES_RULE.exec(line.replace(IPTABLES_COMMENT, '')) ?? [];
    if (chain === undefined) return [];
    const verdict = VERDICTS.get(to);
    const action = { chain, verdict, target: verdict ? undefined : to, isGoto: how === 'g' };
    if (more !== undefined) return [{ ...action, condition: null }];
    return [{ ...action, ...(flag && { condition: { field: flag === 's' ? 'saddr' : 'daddr', range } }) }];
  });
}
