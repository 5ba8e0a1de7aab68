// Warns of outputs that have changed places. That fails no run, because only their reader knows whether it matters.
import { groupBy } from '../../schemas/group-by.ts';
import type { Entry } from './journal.ts';
import { labelOf } from './places.ts';
import type { Scope } from './scope.ts';

/** A message or a request of the program. Its identity is equal in all runs. */
export interface Output extends Entry {
  readonly identity: string;
}

const ownerOf = ({ place }: Output): string =>
  labelOf(place.sort === 'stream' ? { ...place, name: '' } : place);

/**
 * Compares the order of the outputs of each input, and with `isInputInOrder`, also that of all messages on a subject.
 * `when` names the run that has written `found`.
 */
export function noteOrder(
  expected: readonly Output[],
  found: readonly Output[],
  scope: Scope,
  { when, isInputInOrder }: { when: string; isInputInOrder: boolean },
): void {
  // A duplicate has the position of its first copy.
  const positions = new Map(found.map(({ identity }, index) => [identity, index] as const).reverse());
  const distinct = [...groupBy(expected, ({ identity }) => identity)].flatMap(([identity, all]) =>
    all.length === 1 && positions.has(identity) ? all : [],
  );
  const messages = isInputInOrder ? distinct.filter(({ place }) => place.sort !== 'http') : [];
  const show = ({ place, data }: Output): string => `${place.name} ${scope.values.show(data!)}`;
  for (const outputs of [
    ...groupBy(distinct, (one) => `${one.step} ${ownerOf(one)}`).values(),
    ...groupBy(messages, ({ place }) => labelOf(place)).values(),
  ]) {
    const order = outputs.map(({ identity }) => positions.get(identity)!);
    const index = order.findIndex((position, at) => at > 0 && position < order[at - 1]!);
    const early = outputs[index];
    if (early && scope.isFirst(`order ${early.place.sort} ${early.place.group}`))
      scope.warnings.add(
        `the program does not keep the order of ${ownerOf(early)}: ` +
          `${when}, ${show(outputs[index - 1]!)} and ${show(early)} changed places`,
      );
  }
}
