// Finds the states of actors whose kind has its own `status` without a phase. Only an inspection has their state, so
// each round inspects a few of them: first those that have changed, and then the others in turn.
import type { Client } from '../../client/index.ts';
import { idOfKey } from '../../messaging/identity.ts';
import type { ActorInspection } from '../../messaging/inspection.ts';
import type { Item } from '../model/protocol.ts';
import { stateSummary } from '../model/summary.ts';

const INSPECTIONS_PER_ROUND = 40;

export class ActorStates {
  readonly #client: Client;
  /** In the order of their last inspection. */
  readonly #entries = new Map<string, { item: Item; isDue: boolean }>();

  constructor(client: Client) {
    this.#client = client;
  }

  /** Returns the item to show. One without a status keeps its last known state. */
  set(item: Item): Item {
    const { health, status } = this.#entries.get(item.key)?.item ?? item;
    this.#entries.delete(item.key);
    if (item.status !== '') return item;
    const shown = { ...item, health, status };
    this.#entries.set(item.key, { item: shown, isDue: true });
    return shown;
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  /** Returns the items whose state has changed. */
  async refresh(): Promise<Item[]> {
    const all = [...this.#entries.values()].sort((left, right) => Number(right.isDue) - Number(left.isDue));
    const inspected = all.slice(0, INSPECTIONS_PER_ROUND).map(async (entry) => {
      const { key } = entry.item;
      const reply = await this.#client.raw.ask('inspect', idOfKey(key)).catch(() => undefined);
      return { key, entry, actor: (reply?.value as ActorInspection | undefined)?.actor };
    });
    return (await Promise.all(inspected)).flatMap(({ key, entry, actor }) => {
      if (this.#entries.get(key) !== entry) return [];
      const item = { ...entry.item, ...(actor && stateSummary(actor.state)) };
      this.#entries.delete(key);
      this.#entries.set(key, { item, isDue: false });
      return item.status === entry.item.status ? [] : item;
    });
  }
}
