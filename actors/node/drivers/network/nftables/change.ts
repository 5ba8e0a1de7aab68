// Computes the nftables transaction that turns a table's current content into the desired content, touching only the
// differences. Pure.
import { type Content, MAPS } from './content.ts';

/** Maximum elements per line of the transaction. */
const MOST_ELEMENTS = 256;

/** Returns an empty string if nothing differs. Objects are created before their references and deleted after them. */
export function changeText(table: string, is: Content, wanted: Content): string {
  const newChains = [...wanted.chains].filter(([name, { mark }]) => is.chains.get(name)?.mark !== mark);
  const goneChains = [...is.chains.keys()].filter((name) => !wanted.chains.has(name));
  const newSets = [...wanted.sets].filter(([name, seconds]) => is.sets.get(name) !== seconds);
  const goneSets = [...is.sets].filter(([name, seconds]) => wanted.sets.get(name) !== seconds);
  const elements = MAPS.map((map) => {
    const [before, after] = [is.elements[map], wanted.elements[map]];
    return {
      map,
      gone: [...before].filter(([key, value]) => after.get(key) !== value).map(([key]) => key),
      made: [...after].filter(([key, value]) => before.get(key) !== value),
    };
  });
  const lines = [
    ...newSets.map(([name, seconds]) => `add set ip ${table} ${name} ${setText(seconds)}`),
    ...newChains.filter(([name]) => !is.chains.has(name)).map(([name]) => `add chain ip ${table} ${name}`),
    ...newChains.filter(([name]) => is.chains.has(name)).map(([name]) => `flush chain ip ${table} ${name}`),
    ...newChains.flatMap(([name, { rules }]) => rules!.map((rule) => `add rule ip ${table} ${name} ${rule}`)),
    ...elements.flatMap(({ map, gone, made }) => [
      ...inParts(gone).map((keys) => `delete element ip ${table} ${map} { ${keys.join(', ')} }`),
      ...inParts(made.map(([key, value]) => (value ? `${key} : ${value}` : key))).map(
        (some) => `add element ip ${table} ${map} { ${some.join(', ')} }`,
      ),
    ]),
    ...goneChains.map((name) => `flush chain ip ${table} ${name}`),
    ...goneChains.map((name) => `delete chain ip ${table} ${name}`),
    ...goneSets.map(([name]) => `delete set ip ${table} ${name}`),
  ];
  return lines.length === 0 ? '' : `${lines.join('\n')}\n`;
}

/** Clients expire from the set. If it is full, additional clients get a random target for each connection. */
function setText(seconds: number): string {
  return `{ type ipv4_addr; flags dynamic,timeout; timeout ${seconds}s; size 65535; }`;
}

function inParts<T>(all: readonly T[]): T[][] {
  const parts: T[][] = [];
  for (let at = 0; at < all.length; at += MOST_ELEMENTS) parts.push(all.slice(at, at + MOST_ELEMENTS));
  return parts;
}
