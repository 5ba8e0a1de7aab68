// Parses a node's table from the JSON output of nft(8). The agent uses it to detect drift and, after a restart, to
// continue from the existing rules. Unknown objects are treated as foreign. Pure.

import { type BaseTableOptions, baseChains } from './base-table.ts';
import { type Chain, emptyContent, MAPS, type MapName, type TableContent } from './content.ts';

export interface KernelTable {
  /** The base chains and maps match what this agent would write. */
  readonly hasBaseTable: boolean;
  readonly content: TableContent;
}

interface NftObject {
  readonly map?: NftSet;
  readonly set?: NftSet;
  readonly chain?: {
    readonly name: string;
    readonly type?: string;
    readonly hook?: string;
    readonly prio?: number;
  };
  readonly rule?: { readonly chain: string; readonly comment?: string };
}

interface NftSet {
  readonly name: string;
  readonly timeout?: number;
  readonly elem?: readonly unknown[];
}

interface ChainSummary {
  count: number;
  comment: string | undefined;
  hook: string;
}

/** Throws if the text is not nft's JSON output. */
export function parseKernelTable(text: string, options: BaseTableOptions): KernelTable {
  const { nftables } = JSON.parse(text) as { nftables: readonly NftObject[] };
  const chains = new Map<string, ChainSummary>();
  const sets = new Map<string, number>();
  const elements = emptyContent().elements as Record<MapName, Map<string, string>>;
  const maps = new Set<string>();
  for (const { map, set, chain, rule } of nftables) {
    const one = map ?? set;
    if (one && (MAPS as readonly string[]).includes(one.name)) {
      maps.add(one.name);
      for (const element of one.elem ?? []) {
        const [key, value] = map ? (element as [unknown, unknown]) : [element, undefined];
        elements[one.name as MapName].set(keyText(key), verdictText(value));
      }
    } else if (one) sets.set(one.name, one.timeout ?? 0);
    if (chain) {
      const { name, type = '', hook = '', prio = '' } = chain;
      chains.set(name, { count: 0, comment: undefined, hook: `${type} ${hook} ${prio}` });
    }
    const summary = rule && chains.get(rule.chain);
    if (summary) {
      summary.count += 1;
      summary.comment = rule.comment;
    }
  }
  const expectedChains = baseChains(options);
  const hasBaseChains = [...expectedChains].every(([name, { fingerprint: mark, hook }]) => {
    const actual = chains.get(name);
    const expectedHook = hook ? `${hook.type} ${hook.hook} ${hook.priority}` : '  ';
    return actual !== undefined && fingerprintOf(actual) === mark && actual.hook === expectedHook;
  });
  const others = [...chains].filter(([name]) => !expectedChains.has(name));
  const content = {
    chains: new Map(
      others.map(([name, one]): [string, Chain] => [name, { fingerprint: fingerprintOf(one) }]),
    ),
    sets,
    elements,
  };
  return { hasBaseTable: hasBaseChains && MAPS.every((name) => maps.has(name)), content };
}

/** Returns the fingerprint in the last rule's comment, provided that its rule count matches the chain. */
function fingerprintOf({ count, comment = '' }: ChainSummary): string {
  return comment.startsWith(`${count}:`) ? comment : `${count}:`;
}

const PROTOCOLS: Readonly<Record<string, string>> = { 6: 'tcp', 17: 'udp' };

function keyText(key: unknown): string {
  const { concat } = (key ?? {}) as { concat?: readonly unknown[] };
  if (!Array.isArray(concat)) return String(key);
  // The protocol precedes the port. nft prints it as a number if /etc/protocols is missing.
  const nameOf = (part: unknown, index: number) =>
    index === concat.length - 2 ? (PROTOCOLS[String(part)] ?? String(part)) : String(part);
  return concat.map(nameOf).join(' . ');
}

function verdictText(value: unknown): string {
  if (value === undefined) return '';
  const { goto } = value as { goto?: { target?: string } };
  return goto?.target === undefined ? JSON.stringify(value) : `goto ${goto.target}`;
}
