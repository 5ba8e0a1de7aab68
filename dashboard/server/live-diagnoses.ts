// Keeps the root causes of a page's unhealthy items up to date. A cause can change while its item does not.
import { indexObjects } from '../../schemas/diagnosis/diagnose.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { MAX_DIAGNOSED, needsDiagnosis, withRootCause } from '../model/diagnosis.ts';
import type { Item } from '../model/protocol.ts';

interface Entry {
  /** From the object's own status. */
  readonly item: Item;
  readonly object: KubeObject;
  /** As the page has it. */
  shown: Item;
}

export class LiveDiagnoses {
  readonly #entries = new Map<string, Entry>();

  /** Returns the item to show. While its status is the same, it keeps its last diagnosis. */
  set(item: Item, object: KubeObject): Item {
    const before = this.#entries.get(item.key);
    const isSame = before && before.item !== before.shown && before.item.status === item.status;
    const shown =
      isSame && needsDiagnosis(item)
        ? { ...item, health: before.shown.health, reason: before.shown.reason }
        : item;
    this.#entries.set(item.key, { item, object, shown });
    return shown;
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  /** Returns the items whose diagnosis has changed. Events are read only if an item is unhealthy. */
  async refresh(readEvents: () => Promise<readonly KubeObject[]>): Promise<Item[]> {
    const unhealthy = () => [...this.#entries.values()].filter(({ item }) => needsDiagnosis(item));
    if (unhealthy().length === 0) return [];
    const events = await readEvents();
    const objects = indexObjects([...[...this.#entries.values()].map(({ object }) => object), ...events], []);
    // Owners first, since the page lists them as the problems.
    const entries = unhealthy().sort((left, right) => Number(!!left.item.owner) - Number(!!right.item.owner));
    return entries.slice(0, MAX_DIAGNOSED).flatMap((entry) => {
      const before = entry.shown;
      entry.shown = withRootCause(entry.item, entry.object, objects);
      return sameJson(before, entry.shown) ? [] : entry.shown;
    });
  }
}
