// Parses a node's table from the JSON output of nft(8). The agent uses it to detect drift and, after a restart, to
// continue from the existing rules. Unknown objects are treated as foreign. Pure.
import { type Chain, type Content, emptyContent, MAPS, type MapName } from './content.ts';
import { type FrameOptions, frameChains } from './frame.ts';

export interface KernelTable {
  /** The base chains and maps match what this agent would write. */
  readonly hasFrame: boolean;
  readonly content: Content;
}

interface Listed {
  readonly map?: ListedSet;
  readonly set?: ListedSet;
  readonly chain?: {
    readonly name: string;
    readonly type?: string;
    readonly hook?: string;
    readonly prio?: number;
  };
  readonly rule?: { readonly chain: string; readonly comment?: string };
}

interface ListedSet {
  readonly name: string;
  readonly timeout?: number;
  readonly elem?: readonly unknown[];
}

interface Counted {
  count: number;
  comment: string | undefined;
  hook: string;
}

/** Throws if the text is not nft's JSON output. */
export function kernelTable(text: string, options: FrameOptions): KernelTable {
  const { nftables } = JSON.parse(text) as { nftables: readonly Listed[] };
  const chains = new Map<string, Counted>();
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
    const counted = rule && chains.get(rule.chain);
    if (counted) {
      counted.count += 1;
      counted.comment = rule.comment;
    }
  }
  const frame = frameChains(options);
  const isWhole = [...frame].every(([name, { mark, hook }]) => {
    const there = chains.get(name);
    const place = hook ? `${hook.type} ${hook.hook} ${hook.priority}` : '  ';
    return there !== undefined && markOf(there) === mark && there.hook === place;
  });
  const others = [...chains].filter(([name]) => !frame.has(name));
  const content = {
    chains: new Map(others.map(([name, one]): [string, Chain] => [name, { mark: markOf(one) }])),
    sets,
    elements,
  };
  return { hasFrame: isWhole && MAPS.every((name) => maps.has(name)), content };
}

/** Returns the fingerprint in the last rule's comment, provided that its rule count matches the chain. */
function markOf({ count, comment = '' }: Counted): string {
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
