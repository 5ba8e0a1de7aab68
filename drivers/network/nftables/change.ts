// Computes the nftables transaction that turns a table's current content into the desired content, touching only the
// differences. Pure. Chains are compared by their fingerprints.
import { MAPS, type TableContent } from './content.ts';

/** Maximum elements per line of the transaction. */
const MAX_ELEMENTS_PER_LINE = 256;

/** Returns an empty string if nothing differs. Objects are created before their references and deleted after them. */
export function nftChangeScript(table: string, current: TableContent, desired: TableContent): string {
  const newChains = [...desired.chains].filter(
    ([name, { fingerprint: mark }]) => current.chains.get(name)?.fingerprint !== mark,
  );
  const staleChains = [...current.chains.keys()].filter((name) => !desired.chains.has(name));
  const newSets = [...desired.sets].filter(([name, seconds]) => current.sets.get(name) !== seconds);
  const staleSets = [...current.sets].filter(([name, seconds]) => desired.sets.get(name) !== seconds);
  const elements = MAPS.map((map) => {
    const [before, after] = [current.elements[map], desired.elements[map]];
    return {
      map,
      gone: [...before].filter(([key, value]) => after.get(key) !== value).map(([key]) => key),
      made: [...after].filter(([key, value]) => before.get(key) !== value),
    };
  });
  const lines = [
    ...newSets.map(([name, seconds]) => `add set ip ${table} ${name} ${setText(seconds)}`),
    ...newChains
      .filter(([name]) => !current.chains.has(name))
      .map(([name]) => `add chain ip ${table} ${name}`),
    ...newChains
      .filter(([name]) => current.chains.has(name))
      .map(([name]) => `flush chain ip ${table} ${name}`),
    ...newChains.flatMap(([name, { rules }]) => rules!.map((rule) => `add rule ip ${table} ${name} ${rule}`)),
    ...elements.flatMap(({ map, gone, made }) => [
      ...inBatches(gone).map((keys) => `delete element ip ${table} ${map} { ${keys.join(', ')} }`),
      ...inBatches(made.map(([key, value]) => (value ? `${key} : ${value}` : key))).map(
        (batch) => `add element ip ${table} ${map} { ${batch.join(', ')} }`,
      ),
    ]),
    ...staleChains.map((name) => `flush chain ip ${table} ${name}`),
    ...staleChains.map((name) => `delete chain ip ${table} ${name}`),
    ...staleSets.map(([name]) => `delete set ip ${table} ${name}`),
  ];
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`;
}

/** Clients expire from the set. If it is full, additional clients get a random target for each connection. */
function setText(seconds: number): string {
  return `{ type ipv4_addr; flags dynamic,timeout; timeout ${seconds}s; size 65535; }`;
}

function inBatches<T>(all: readonly T[]): T[][] {
  const parts: T[][] = [];
  for (let at = 0; at < all.length; at += MAX_ELEMENTS_PER_LINE)
    parts.push(all.slice(at, at + MAX_ELEMENTS_PER_LINE));
  return parts;
}
