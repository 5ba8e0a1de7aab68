// The expected results, learned from undisturbed runs, and the differences of another run from them.
import { groupBy } from '../../schemas/group-by.ts';
import { differingPaths, type Fields, textOf, unmatched, varyingPaths } from '../programs/fields.ts';
import type { Entry } from './journal.ts';
import type { Output } from './order.ts';
import { holdsOneValue, labelOf, type Place } from './places.ts';
import { columnsOf, headerLineOf, isCumulative, recordsOf } from './records.ts';
import type { NatsDifference } from './result.ts';
import type { Scope } from './scope.ts';

const MAX_FIELDS = 3;
const SEPARATORS = /([./])/;

/** A number in the path of a field may be the sequence of a message. One after a letter is part of a name. */
const withoutNumbers = (name: string): string =>
  name.replace(/, field .*/, (path) => path.replace(/(?<![a-z\d])\d+/gi, '#'));

export interface Results {
  readonly entries: readonly Entry[];
  readonly writes: ReadonlyMap<string, number>;
  /** The steps whose work had no certain acknowledgement, so that `allowDuplicates` applies. Default: all. */
  readonly doubtfulSteps?: ReadonlySet<number>;
  /** The labels that an instance wrote after SIGTERM. */
  readonly shutdownLabels?: ReadonlySet<string>;
}

export interface Difference extends NatsDifference {
  readonly place?: Place;
  /** Whether `allowDuplicates` would excuse it, if the acknowledgement had been in doubt. */
  readonly isReplay?: boolean;
}

interface Item extends Entry {
  /** The message or request from which a record was split. */
  readonly whole?: Entry;
}

/** What the program's results amount to: the last value of each key, and one message for each idempotency key. */
export function effective(entries: readonly Entry[]): Entry[] {
  const kept = new Map<unknown, Entry>();
  for (const entry of entries) {
    const { place, key } = entry;
    const identity = key === undefined ? kept.size : `${labelOf(place)}\n${key}`;
    if (!kept.has(identity)) kept.set(identity, { ...entry });
  }
  const slotOf = (entry: Entry): unknown =>
    holdsOneValue(entry.place) ? `${labelOf(entry.place)}\n${entry.extra?.['?query']}` : entry;
  return [...new Map([...kept.values()].map((entry) => [slotOf(entry), entry])).values()].filter(
    ({ data }) => data,
  );
}

export class Expectation {
  /** The places and fields that differ between the undisturbed runs. */
  readonly varying: Set<string>;
  /** The places that are not compared at all, because their number of results varies, by label. */
  readonly uncounted = new Map<string, Place>();
  /** For a serial order, the varying fields without their numbers, because they vary under any sequence. */
  readonly #numbered = new Set<string>();
  readonly #scope: Scope;
  readonly #sortsArrays: boolean;
  readonly #writes: Results['writes'];
  /** The tokens of names that every undisturbed run has. */
  readonly #tokens: ReadonlySet<string>;
  /** The labels that have a generated token, which is written `*`. */
  readonly #generated: ReadonlySet<string>;
  readonly #runs: readonly ReadonlyMap<string, Entry[]>[];
  /** The line of column names that starts each batch, by label. */
  readonly #headers: ReadonlyMap<string, string | undefined>;
  /** The labels whose payloads are states, and are not split into records. */
  readonly #cumulative: ReadonlySet<string>;

  /** With `sortsArrays`, the order of the items of an array does not matter. `varying` is known from other runs. */
  constructor(runs: readonly Results[], scope: Scope, sortsArrays = false, varying?: ReadonlySet<string>) {
    this.varying = new Set(varying);
    this.#scope = scope;
    this.#sortsArrays = sortsArrays;
    this.#writes = runs[0]!.writes;
    const tokens = runs.map(
      ({ entries }) =>
        new Set(entries.flatMap(({ place }) => scope.values.mask(place.name).split(SEPARATORS))),
    );
    this.#tokens = new Set([
      '.',
      '/',
      ...[...tokens[0]!].filter((token) => tokens.every((all) => all.has(token))),
    ]);
    this.#generated = new Set(
      runs.flatMap(({ entries }) => entries.map(({ place }) => this.#generalLabel(place))),
    );
    const batches = groupBy(runs[0]!.entries, ({ place }) => labelOf(place));
    this.#headers = new Map([...batches].map(([label, all]) => [label, headerLineOf(all)]));
    this.#cumulative = new Set([...batches].flatMap(([label, all]) => (isCumulative(all) ? label : [])));
    this.#runs = runs.map(({ entries }) => this.#grouped(entries));
    for (const label of new Set(this.#runs.flatMap((run) => [...run.keys()]))) this.#learn(label);
    if (varying && runs.length > 1)
      for (const name of this.varying) if (!varying.has(name)) this.#numbered.add(withoutNumbers(name));
  }

  /** `isRace`: two writers ran at the same time, or an old message came after newer ones. */
  differences(results: Results, isRace = false): Difference[] {
    const { entries, writes } = results;
    const actual = this.#grouped(entries);
    const first = this.#runs[0]!;
    return [...new Set([...first.keys(), ...actual.keys()])].sort().flatMap((object) => {
      const expected = first.get(object) ?? [];
      const found = actual.get(object) ?? [];
      const { place } = (expected[0] ?? found[0])!;
      if (this.#scope.isIgnored(place) || this.varying.has(object) || found[0]?.isRetried) return [];
      const moreWrites = (writes.get(object) ?? 0) - (this.#writes.get(object) ?? 0);
      const cause =
        holdsOneValue(place) && place.sort !== 'reply' ? causeOf(moreWrites, isRace) : 'different-result';
      const difference = this.#compare(object, expected, found, cause, results);
      return difference ? [{ ...difference, object, place }] : [];
    });
  }

  /** The expected replies on the subject of a request. */
  repliesOn({ name }: Place): Entry[] {
    return [...this.#runs[0]!.values()]
      .flat()
      .filter(({ place }) => place.sort === 'reply' && place.name === name);
  }

  /** The sorted values of each field, by its name in `varying`. Where duplicates are allowed, a record counts once. */
  valuesOf({ entries }: Results): Map<string, string[]> {
    const values = [...this.#grouped(entries)].flatMap(([label, all]) => {
      const { place } = all[0]!;
      const counted = this.#scope.allowsDuplicates(place)
        ? [...new Map(all.map((one) => [textOf(this.#stableFields(label, one)), one])).values()]
        : all;
      return counted.flatMap((entry) =>
        [...this.#fields(entry)].map(([path, value]) => ({ name: fieldName(label, place, path), value })),
      );
    });
    const fields = [...groupBy(values, ({ name }) => name)];
    return new Map(fields.map(([name, all]) => [name, all.map(({ value }) => value).sort()]));
  }

  /** The results that have an order, in that order. */
  outputsOf({ entries }: Results): Output[] {
    return entries
      .filter(({ place }) => !holdsOneValue(place) && place.sort !== 'dump' && !this.#scope.isIgnored(place))
      .map((entry) => {
        const label = this.#generalLabel(entry.place);
        return { ...entry, identity: `${label}\n${textOf(this.#stableFields(label, entry))}` };
      });
  }

  #compare(
    label: string,
    expected: Entry[],
    found: Entry[],
    cause: Difference['type'],
    { doubtfulSteps, shutdownLabels }: Results,
  ): Omit<Difference, 'object'> | undefined {
    const { values } = this.#scope;
    const { place } = (expected[0] ?? found[0])!;
    const wanted = expected.map((entry) => this.#stableFields(label, entry));
    const seen = found.map((entry) => this.#stableFields(label, entry));
    const { missing, extra: surplus } = unmatched(wanted, seen);
    const mayRepeat = this.#scope.allowsDuplicates(place);
    const isInDoubt = (index: number): boolean => doubtfulSteps?.has(expected[index]!.step ?? 0) ?? true;
    const texts = wanted.map(textOf);
    const known = new Set(texts);
    const allowed = new Set(texts.filter((_, index) => mayRepeat && isInDoubt(index)));
    const extra = surplus.filter((fields) => !allowed.has(textOf(fields)));
    if (missing.length === 0 && extra.length === 0) return this.#comparePayloads(label, found);
    // No undisturbed run shuts down, so none has a last report or a checkpoint.
    if (missing.length === 0 && shutdownLabels?.has(label) && !extra.some((one) => known.has(textOf(one)))) {
      this.#scope.notes.add(`${values.mask(label)}: what is written only after SIGTERM`);
      return undefined;
    }
    if (missing.length === extra.length) {
      const shown = (fields: Fields, path: string): string =>
        fields.has(path) ? values.show(fields.get(path)!, path) || 'an empty value' : 'no value';
      const parts = differingPaths(missing[0]!, extra[0]!)
        .slice(0, MAX_FIELDS)
        .map((path) => `${path && `${path} has `}${shown(extra[0]!, path)}, but ${shown(missing[0]!, path)}`);
      return { type: cause, message: `${parts.join('; ')} without faults` };
    }
    const isLost = missing.length > extra.length;
    const entry = isLost ? expected[wanted.indexOf(missing[0]!)]! : found[seen.indexOf(extra[0]!)]!;
    const value = values.show(entry.data!) || 'an empty value';
    if (expected.length === 0)
      return { type: 'different-result', message: `${value}, but nothing without faults` };
    if (found.length === 0) return { type: 'lost-work', message: `nothing, but ${value} without faults` };
    const counts = `${found.length} in all, but ${expected.length} without faults`;
    if (isLost) return { type: 'lost-work', message: `${value} is missing: ${counts}` };
    if (mayRepeat && known.has(textOf(extra[0]!)))
      return {
        type: 'repeated-work',
        message: `${value} came again, although its acknowledgement was not in doubt: ${counts}`,
        isReplay: missing.length === 0 && extra.every((one) => known.has(textOf(one))),
      };
    if (!known.has(textOf(extra[0]!)))
      return { type: 'repeated-work', message: `${value} is extra: ${counts}` };
    const key = place.sort === 'http' ? ` with ${entry.key ? 'a new' : 'no'} idempotency key` : '';
    return { type: 'repeated-work', message: `${value} came again${key}: ${counts}` };
  }

  /**
   * The records are the expected ones. If they have moved although no border has, the payload is one value, such as a
   * vector or a ranking, and its order matters.
   */
  #comparePayloads(label: string, found: Item[]): Omit<Difference, 'object'> | undefined {
    if (!found[0]?.whole) return undefined;
    const { values, notes } = this.#scope;
    const payloadsOf = (items: Item[] = []): { data: Buffer; records: string[] }[] =>
      [...groupBy(items, (item) => item.whole ?? item)].map(([{ data }, all]) => ({
        data: data!,
        records: all.map((item) => textOf(this.#stableFields(label, item))),
      }));
    const seen = payloadsOf(found);
    const wanted = payloadsOf(this.#runs[0]!.get(label));
    const known = new Set(wanted.map(({ records }) => `${records}`));
    const isNew = ({ records }: (typeof seen)[number]): boolean => !known.has(`${records}`);
    if (!seen.some(isNew)) return undefined;
    if (!this.#sortsArrays && !this.#runs.some((run) => payloadsOf(run.get(label)).some(isNew))) {
      const sizesOf = (all: typeof seen): string => `${all.map(({ records }) => records.length)}`;
      const hasSameBorders = sizesOf(seen) === sizesOf(wanted);
      const sorted = new Map(wanted.map((one) => [`${one.records.toSorted()}`, one]));
      for (const [index, one] of seen.entries()) {
        const original = hasSameBorders ? wanted[index] : sorted.get(`${one.records.toSorted()}`);
        if (original && isNew(one))
          return {
            type: 'different-result',
            message: `${values.show(one.data)}, but ${values.show(original.data)} without faults`,
          };
      }
    }
    notes.add(`${values.mask(label)}: the borders and the order of its batches`);
    return undefined;
  }

  #learn(label: string): void {
    const groups = this.#runs.map((run) => run.get(label) ?? []);
    if (groups.some(({ length }) => length !== groups[0]!.length)) {
      this.varying.add(label);
      this.uncounted.set(label, groups.flat()[0]!.place);
      return;
    }
    const [first, ...others] = groups.map((group) => group.map((entry) => this.#fields(entry)));
    const { place } = groups[0]![0]!;
    for (const other of others) {
      for (const path of [...varyingPaths(first!, other), ...varyingPaths(other, first!)])
        this.varying.add(fieldName(label, place, path));
    }
    for (const [path, value] of first!.flatMap((fields) => [...fields])) {
      if (/^"?<(id|time)>"?$/.test(value)) this.varying.add(fieldName(label, place, path));
    }
    // Two fields can have the same values in each run, but in other pairs, such as an order and its invoice number.
    const [stable, ...rest] = groups.map((group) => group.map((entry) => this.#stableFields(label, entry)));
    for (const { missing, extra } of rest.map((other) => unmatched(stable!, other))) {
      for (const fields of missing) {
        const [nearest = []] = extra
          .map((one) => differingPaths(fields, one))
          .sort((a, b) => a.length - b.length);
        for (const path of nearest) this.varying.add(fieldName(label, place, path));
      }
    }
  }

  #grouped(entries: readonly Entry[]): Map<string, Entry[]> {
    return groupBy(
      entries.filter(({ place }) => !this.#scope.isIgnored(place)).flatMap((entry) => this.#records(entry)),
      ({ place }) => {
        const general = this.#generalLabel(place);
        return this.#generated.has(general) ? general : labelOf(place);
      },
    );
  }

  #records(entry: Entry): Item[] {
    if (!this.#scope.hasBatches(entry.place) || this.#cumulative.has(labelOf(entry.place))) return [entry];
    const header = this.#headers.get(labelOf(entry.place));
    return recordsOf(entry.data!)
      .filter((data, index) => index > 0 || `${data}` !== header)
      .map((data) => ({ ...entry, data, whole: entry }));
  }

  #generalLabel(place: Place): string {
    if (place.sort === 'dump') return labelOf(place);
    const tokens = this.#scope.values.mask(place.name).split(SEPARATORS);
    return labelOf({
      ...place,
      name: tokens.map((token) => (this.#tokens.has(token) ? token : '*')).join(''),
    });
  }

  #fields({ place, data, extra = {} }: Entry): Fields {
    const { values } = this.#scope;
    const columns = place.sort === 'dump' && columnsOf(data!);
    const fields = columns
      ? new Map(columns.map((text, index) => [`column${index + 1}`, values.mask(text)]))
      : values.fields(data!, this.#sortsArrays);
    for (const [name, value] of Object.entries(extra)) if (value) fields.set(name, values.mask(value));
    return new Map([...fields].filter(([path]) => !this.#scope.isFieldIgnored(place, path)));
  }

  #stableFields(label: string, entry: Entry): Fields {
    return new Map(
      [...this.#fields(entry)].filter(([path]) => {
        const name = fieldName(label, entry.place, path);
        return !this.varying.has(name) && !this.#numbered.has(withoutNumbers(name));
      }),
    );
  }
}

/** A field that varies in one value of a stream or bucket can be equal in another by chance, so it varies in all. */
function fieldName(label: string, { sort, group, name }: Place, path: string): string {
  if (path === '') return `${label}, the value`;
  const owner = {
    bucket: group,
    stream: group,
    subject: name.replace(/\..*/, '.>'),
    reply: name,
    http: undefined,
    dump: undefined,
  }[sort];
  return `${owner ? `${sort} ${owner}` : label}, field ${path.replace(/\[\d+\]/g, '[*]')}`;
}

function causeOf(moreWrites: number, isRace: boolean): Difference['type'] {
  if (moreWrites < 0) return 'lost-work';
  if (isRace) return 'lost-update';
  return moreWrites > 0 ? 'repeated-work' : 'different-result';
}
