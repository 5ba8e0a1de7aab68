// Keeps the root causes of a page's unhealthy items up to date. A cause can change while its item does not.
import { type ClusterObjects, indexObjects } from '../../schemas/diagnosis/diagnose.ts';
import { sameJson } from '../../schemas/json.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { withRecentCrash } from '../model/containers.ts';
import { byUrgency, failsItsWork, MAX_DIAGNOSED, needsDiagnosis, withRootCause } from '../model/diagnosis.ts';
import type { Item } from '../model/protocol.ts';

interface Entry {
  /** From the object's own status. */
  readonly item: Item;
  readonly object: KubeObject;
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

  /** Returns the item to show. While its health is the same, it keeps its last diagnosis. */
  set(item: Item, object: KubeObject): Item {
    const before = this.#entries.get(item.key);
    const isSame = before && before.item !== before.shown && before.item.health === item.health;
    const shown =
      isSame && (needsDiagnosis(item) || before.shown.cause !== item.cause)
        ? { ...item, health: before.shown.health, reason: before.shown.reason, cause: before.shown.cause }
        : withRecentCrash(item, object as Pod, this.#now());
    this.#entries.set(item.key, { item, object, shown });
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
      const results = this.#diagnose({
        list(kind, namespace) {
          if (mapped.has(kind)) return onMap.list(kind, namespace);
          if (!others.has(kind)) unread.add(kind);
          return others.get(kind)?.list(kind, namespace);
        },
      });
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

  #diagnose(objects: ClusterObjects): [Entry, Item][] {
    const entries = [...this.#entries.values()];
    const suspects = new Set(
      entries.filter(({ item, object }) => needsDiagnosis(item) || failsItsWork(item, object, objects)),
    );
    return entries
      .filter((entry) => suspects.has(entry) || entry.shown !== entry.item)
      .sort((left, right) => byUrgency(left.item, right.item))
      .map((entry, index) => {
        const { item, object, shown } = entry;
        if (!suspects.has(entry)) return [entry, withRecentCrash(item, object as Pod, this.#now())];
        return [entry, index < MAX_DIAGNOSED ? withRootCause(item, object, objects) : shown];
      });
  }
}
