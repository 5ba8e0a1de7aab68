// Keeps the diagnoses of a page's items up to date. A cause can change while its item does not.
import { type ClusterObjects, indexObjects } from '../../schemas/diagnosis/diagnose.ts';
import { sameJson } from '../../schemas/json.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { withDiagnosis, withOwnDiagnosis } from '../model/diagnosis.ts';
import type { Health, Item } from '../model/protocol.ts';

interface Entry {
  /** Without a diagnosis. */
  readonly item: Item;
  readonly object: KubeObject;
  /** By the object alone. */
  readonly ownHealth: Health;
  /** As the page has it. */
  shown: Item;
}

export interface DiagnosisSource {
  /** By the name of each kind on the map, whether its first list is complete. */
  readonly mapped: ReadonlyMap<string, boolean>;
  /** Lists another kind. Undefined if it is unknown. */
  list(kind: string): Promise<readonly KubeObject[] | undefined>;
}

export class LiveDiagnoses {
  readonly #entries = new Map<string, Entry>();
  readonly #now: () => number;

  constructor(now: () => number = Date.now) {
    this.#now = now;
  }

  /**
   * Returns the item to show until the next `refresh`. Only that can end a problem that a relative has caused, or find
   * or end one of a built-in object, whose relatives may explain it.
   */
  set(item: Item, object: KubeObject): Item {
    const before = this.#entries.get(item.key);
    const own = withOwnDiagnosis(item, object, this.#now());
    const isBuiltIn = BUILT_IN.of(object) !== undefined;
    let shown = own;
    const isSame = before?.ownHealth === own.health;
    if (before && (isBuiltIn ? isSame || before.shown.cause : isSame && !own.cause)) {
      const { health, reason, cause, rootReason } = before.shown;
      shown = { ...item, health, reason, cause, rootReason };
    } else if (isBuiltIn && own.cause) shown = { ...item, health: 'warn', reason: own.reason };
    this.#entries.set(item.key, { item, object, ownHealth: own.health, shown });
    return shown;
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  /** Returns the items whose diagnosis has changed. A kind that is not on the map is read only if a rule needs it. */
  async refresh({ mapped, list }: DiagnosisSource): Promise<Item[]> {
    const listed = [...mapped].flatMap(([kind, isListed]) => (isListed ? kind : []));
    const others = new Map<string, ClusterObjects | undefined>();
    for (;;) {
      // A custom kind can have the name of a built-in one.
      const builtIn = [...this.#entries.values()].flatMap(({ object }) =>
        BUILT_IN.of(object) ? object : [],
      );
      const onMap = indexObjects(builtIn, listed);
      const unread = new Set<string>();
      const objects: ClusterObjects = {
        nowMs: this.#now(),
        list(kind, namespace) {
          if (mapped.has(kind)) return onMap.list(kind, namespace);
          if (!others.has(kind)) unread.add(kind);
          return others.get(kind)?.list(kind, namespace);
        },
      };
      const results = [...this.#entries.values()].map(
        (entry) => [entry, withDiagnosis(entry.item, entry.object, objects)] as const,
      );
      if (unread.size === 0)
        return results.flatMap(([entry, shown]) => {
          const before = entry.shown;
          entry.shown = shown;
          return sameJson(before, shown) ? [] : shown;
        });
      await Promise.all(
        [...unread].map(async (kind) => {
          const objects = await list(kind);
          others.set(kind, objects && indexObjects(objects));
        }),
      );
    }
  }
}
