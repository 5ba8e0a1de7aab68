// Compares a run in which messages overlapped with serial orders: runs without faults that send one message at a time.
//
// The run passes only if its whole result equals that of one order. A comparison field by field would accept a mix of
// two orders, such as two buyers who both got the last seat. Only the user's check can accept a mix.
//
// Another order also gives the messages other sequence numbers, and can have random values in other places. So if every
// differing field also differs between orders, the orders run again with shifted sequences. What differs between two
// runs of the same order does not come from the order, and is not compared.
import { groupBy } from '../../schemas/group-by.ts';
import { type Difference, Expectation, type Results } from './expectation.ts';
import type { Scope } from './scope.ts';

/** All orders of four messages. */
export const MAX_ORDERS = 24;
/** How many of the likeliest orders are tried if there are more. */
const SAMPLED_ORDERS = 8;
const ORDERS_AT_A_TIME = 3;
const MIX_GAP =
  'conditional writes to separate keys can take effect in different orders; ' +
  'add a check, use one key, or ignore the fields of one';

/** The indexes of the messages. */
export type Order = readonly number[];

/** The messages from the index `start` up to, but not including, `end` were open at the same time. */
export interface Overlap {
  readonly count: number;
  readonly start: number;
  readonly end: number;
  /** Whether all of them can change places. Otherwise only the first was held, and the others kept their order. */
  readonly isBurst: boolean;
  /** The order in which the program finished messages, as far as it is known. */
  readonly finished: Order;
}

export interface Candidates {
  /** The order of the configuration, and then the likeliest first. */
  readonly orders: readonly Order[];
  readonly isComplete: boolean;
}

export interface Comparison {
  readonly differences: Difference[];
  /** Whether an order that was not tried may explain the differences. */
  readonly isUndecided?: boolean;
  /** Present if a correct program can have these differences. It says why, and what closes the gap. */
  readonly gap?: string;
}

interface Trial {
  readonly order: Order;
  readonly runs: readonly Results[];
  readonly expectation: Expectation;
  readonly differences: Difference[];
}

/** Resolves to nothing if the program cannot handle the order. */
type RunOrder = (order: Order, shiftsSequences: boolean) => Promise<Results | undefined>;

interface CompareOptions {
  readonly run: RunOrder;
  readonly isRace: boolean;
  readonly parallel: number;
  /** Whether a correct program can apply the messages to each of its keys in another order. */
  readonly mayMix?: boolean;
  /** Whether the user's check has passed, which settles a mix of orders. */
  readonly isChecked?: boolean;
}

function* permutations(items: Order): Generator<Order> {
  if (items.length === 0) yield [];
  for (const [index, item] of items.entries())
    for (const rest of permutations(items.toSpliced(index, 1))) yield [item, ...rest];
}

function* arrangements(span: Order, { isBurst, finished }: Overlap): Generator<Order> {
  yield span;
  if (isBurst) {
    yield [...new Set([...finished.filter((index) => span.includes(index)), ...span])];
    yield span.toReversed();
  }
  for (let at = span.length - 1; at > 0; at--) yield span.slice(1).toSpliced(at, 0, span[0]!);
  if (isBurst) yield* permutations(span);
}

export function candidatesOf(overlap: Overlap): Candidates {
  const { count, start, end } = overlap;
  const all = Array.from({ length: count }, (_, index) => index);
  const orders = new Map<string, Order>();
  for (const span of arrangements(all.slice(start, end), overlap)) {
    orders.set(`${span}`, all.toSpliced(start, span.length, ...span));
    if (orders.size > MAX_ORDERS)
      return { orders: [...orders.values()].slice(0, SAMPLED_ORDERS), isComplete: false };
  }
  return { orders: [...orders.values()], isComplete: true };
}

const isMatch = ({ differences }: Trial): boolean => differences.length === 0;
const nearestFirst = (trials: readonly Trial[]): Trial[] =>
  trials.toSorted((a, b) => a.differences.length - b.differences.length);
const agrees = ({ expectation }: Trial, runs: readonly Results[]): boolean =>
  runs.every((run) => expectation.differences(run).length === 0);

/** A number that the program derives from a sequence has no fixed value, but a race can give it out twice. */
function losesUniqueness(
  expectation: Expectation,
  field: string,
  serial: readonly Results[],
  found: Results,
): boolean {
  const isUnique = (results: Results): boolean => {
    const values = expectation.valuesOf(results).get(field) ?? [];
    return new Set(values).size === values.length;
  };
  return !isUnique(found) && serial.every(isUnique);
}

export class SerialOrders {
  readonly #undisturbed: readonly Results[];
  readonly #scope: Scope;
  readonly #expectation: Expectation;
  readonly #varying: ReadonlySet<string>;
  readonly #results = new Map<string, Promise<Results | undefined>>();

  /** `undisturbed` has the results for the order of the configuration. */
  constructor(undisturbed: readonly Results[], scope: Scope) {
    this.#undisturbed = undisturbed;
    this.#scope = scope;
    this.#expectation = new Expectation(undisturbed, scope, true);
    this.#varying = this.#expectation.varying;
  }

  /** Whether each field that has the same values in all `serial` runs has them in `found`, for whichever messages. */
  keepsValues(found: Results, serial: readonly Results[] = this.#undisturbed): boolean {
    const [seen, ...wanted] = [found, ...serial].map((one) => this.#expectation.valuesOf(one));
    return [...seen!.keys(), ...wanted[0]!.keys()].every((name) => {
      const texts = new Set(wanted.map((one) => `${one.get(name)}`));
      return this.#varying.has(name) || texts.size > 1 || texts.has(`${seen!.get(name)}`);
    });
  }

  /**
   * If one item of an array varies, none is compared. This finds such an array in which an item that all undisturbed
   * runs have equally often is more or less frequent.
   */
  changedArray(found: Results): string | undefined {
    // An item of a batch is a whole value.
    const names = [...this.#varying].filter((name) => /(\[\*\]|, the value)$/.test(name));
    if (names.length === 0) return undefined;
    const [seen, ...wanted] = [found, ...this.#undisturbed].map((results) => {
      const values = this.#expectation.valuesOf(results);
      const items = names.flatMap((name) => (values.get(name) ?? []).map((value) => ({ name, value })));
      return groupBy(items, ({ value }) => value);
    });
    for (const [value, items] of wanted[0]!) {
      const isSteady =
        !/<(id|time)>/.test(value) && wanted.every((one) => one.get(value)?.length === items.length);
      if (isSteady && seen!.get(value)?.length !== items.length) return items[0]!.name;
    }
    return undefined;
  }

  /** The differences from the nearest order. */
  async compare(
    found: Results,
    { orders: [original, ...waiting], isComplete }: Candidates,
    { run, isRace, parallel, mayMix, isChecked }: CompareOptions,
  ): Promise<Comparison> {
    const trialOf = (order: Order, runs: readonly Results[]): Trial => {
      const expectation = new Expectation(runs, this.#scope, true, this.#varying);
      return { order, runs, expectation, differences: expectation.differences(found, isRace) };
    };
    const first = trialOf(original!, this.#undisturbed);
    const trials = [first];
    const count = waiting.length + 1;
    while (waiting.length > 0 && !trials.some(isMatch)) {
      const batch = waiting.splice(0, Math.min(trials.length, parallel, ORDERS_AT_A_TIME));
      const started = batch.map((order) => this.#resultsOf(order, false, run));
      // After an error, the other runs must still clean up.
      await Promise.allSettled(started);
      for (const [index, runs] of (await Promise.all(started)).entries())
        if (runs.length > 0) trials.push(trialOf(batch[index]!, runs));
    }
    if (trials.some(isMatch)) return { differences: [] };
    const all = trials.flatMap(({ runs }) => runs);
    const mayDependOnOrder = isMatch(trialOf(original!, all));
    if (mayDependOnOrder) {
      for (const trial of [...nearestFirst(trials.slice(1)), first]) {
        const shifted = await this.#resultsOf(trial.order, true, run);
        if (agrees(trial, shifted)) break;
        const repeated = trialOf(trial.order, [...trial.runs, ...shifted]);
        const learned = [...repeated.expectation.varying].filter((name) => !this.#varying.has(name));
        if (learned.some((name) => losesUniqueness(first.expectation, name, all, found))) continue;
        trials[trials.indexOf(trial)] = repeated;
        if (!isMatch(repeated)) continue;
        for (const name of learned) this.#scope.notes.add(`${name}: varies within one serial order`);
        return { differences: [] };
      }
    }
    const { order, differences } = nearestFirst(trials)[0]!;
    const keepsValues = this.keepsValues(found, all);
    const isMixOfKeys = mayMix && count > 1 && (mayDependOnOrder || keepsValues);
    // The conditions of writes outside NATS are not visible, so only the values show such a mix.
    const isMixOfValues =
      trials.length > 1 &&
      keepsValues &&
      (mayDependOnOrder || differences.every(({ type }) => type === 'different-result'));
    if (isChecked && (isMixOfKeys || isMixOfValues)) return { differences: [] };
    const unfinished = count - trials.length;
    const suffix =
      ` in the nearest serial order (messages ${order.map((index) => index + 1).join(', ')})` +
      (unfinished > 0 ? `; the program did not finish ${unfinished} of ${count} orders` : '');
    return {
      differences: differences.map((one) => ({ ...one, message: one.message + suffix })),
      // One order alone does not show which fields depend on the order.
      isUndecided: (mayDependOnOrder || trials.length === 1) && (!isComplete || unfinished > 0),
      ...(isMixOfKeys && { gap: MIX_GAP }),
    };
  }

  async #resultsOf(order: Order, shiftsSequences: boolean, run: RunOrder): Promise<Results[]> {
    const key = `${order} ${shiftsSequences}`;
    if (!this.#results.has(key)) this.#results.set(key, run(order, shiftsSequences));
    const results = await this.#results.get(key);
    if (!results) return [];
    // `allowDuplicates` needs the step that the message has in the configuration.
    const entries = results.entries.map((entry) => {
      const index = order[(entry.step ?? 0) - 1];
      return index === undefined ? entry : { ...entry, step: index + 1 };
    });
    return [{ ...results, entries }];
  }
}
