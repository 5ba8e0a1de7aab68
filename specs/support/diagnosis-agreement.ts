// Compares the dashboard's map with `troupe why`, for every object on it and in both directions.
import { setTimeout as sleep } from 'node:timers/promises';
import { command } from '../../cli/commands/why.ts';
import { buildClusterMap } from '../../dashboard/model/map.ts';
import type { Item } from '../../dashboard/model/protocol.ts';
import { Feed } from '../../dashboard/server/feed.ts';
import { waitLimit } from './load.ts';

export async function why(client: any, namespace: string, object: string, options = {}): Promise<string> {
  let text = '';
  const io = { stdout: { write: (part: string) => (text += part) } };
  await command.run({ client: async () => client, namespace, io } as never, [object], options);
  return text;
}

async function disagreementOf(client: any, item: Item, problems: readonly Item[]): Promise<string[]> {
  const { key, kind, namespace, name, health, cause } = item;
  const { causes, isPast } = JSON.parse(await why(client, namespace, `${kind}/${name}`, { output: 'json' }));
  const root = causes.at(-1);
  const isListed = (about: any) =>
    problems.some(
      (one) =>
        one.kind === about.kind && one.name === about.name && one.namespace === (about.namespace ?? ''),
    );
  const agrees =
    !root || isPast
      ? ['good', 'idle'].includes(health) && !cause
      : root.isWaiting || /\(last seen \w+ ago\)$/.test(root.message)
        ? health === (causes[0].reason === 'Terminating' ? 'idle' : 'warn') && !cause
        : ['warn', 'bad'].includes(health) && cause === root.reason && isListed(root);
  return agrees ? [] : [`${key}: the map has ${health} ${cause}, and why ${JSON.stringify(root)}`];
}

/** Follows the map as one open page does. */
export function followMap(client: any, namespace = '') {
  const stop = new AbortController();
  const items = new Map<string, Item>();
  /** Every item that has been red. */
  const everBad = new Set<string>();
  let isLoaded = false;
  const following = (async () => {
    for await (const update of new Feed(client, namespace, stop.signal).updates()) {
      for (const item of update.changed) items.set(item.key, item);
      for (const { key, health } of update.changed) if (health === 'bad') everBad.add(key);
      for (const key of update.removed) items.delete(key);
      isLoaded = update.isLoaded;
    }
  })();
  return {
    everBad,
    /** Waits until both agree, since the map follows with a delay, and returns the map. */
    async agreed() {
      const untilMs = Date.now() + waitLimit(10_000).withinMs;
      for (;;) {
        await sleep(200);
        const map = buildClusterMap(items.values());
        const found = isLoaded ? [] : ['the map has not loaded'];
        for (const item of isLoaded ? map.items : [])
          found.push(...(await disagreementOf(client, item, map.problems).catch((error) => [String(error)])));
        if (found.length === 0) return map;
        if (Date.now() > untilMs) expect(found).toEqual([]);
      }
    },
    async [Symbol.asyncDispose]() {
      stop.abort();
      await following;
    },
  };
}
