// Groups the problems of the map by their root cause.
import { groupBy } from '../../schemas/group-by.ts';
import type { Item } from './protocol.ts';

export interface ProblemGroup {
  readonly cause: string;
  readonly count: number;
  /** Each line has the objects that share an explanation. A workload is followed by its pods. */
  readonly lines: readonly { readonly reason: string; readonly items: readonly Item[] }[];
}

/** The largest group comes first. Every problem is in exactly one line. */
export function groupProblems(problems: readonly Item[], items: ReadonlyMap<string, Item>): ProblemGroup[] {
  const topOf = (item: Item, depth = 8): Item => {
    const owner = items.get(item.owner ?? '');
    return owner && depth > 0 ? topOf(owner, depth - 1) : item;
  };
  const ownersFirst = problems.toSorted((left, right) => Number(!!left.owner) - Number(!!right.owner));
  return [...groupBy(ownersFirst, ({ cause, status }) => cause ?? status)]
    .map(([cause, members]) => {
      const lines = [...groupBy(members, (item) => item.rootReason ?? item.reason ?? '')].map(
        ([reason, line]) => ({
          reason,
          items: [...groupBy(line, (item) => topOf(item).key).values()].flat(),
        }),
      );
      return { cause, count: members.length, lines };
    })
    .sort((left, right) => right.count - left.count || left.cause.localeCompare(right.cause));
}
