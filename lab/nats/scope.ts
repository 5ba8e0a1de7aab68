// Decides which places and fields the runs of a test compare, and collects what the test could not judge.
import { systemClock } from '../../messaging/system/clock.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { UnexpectedExit } from '../programs/runs.ts';
import type { Settings } from './options.ts';
import { globMatches, holdsOneValue, isNamedBy, labelOf, type Place } from './places.ts';
import type { Target } from './real/descriptors.ts';
import { Values } from './values.ts';

const MAX_LISTED = 5;
const MAX_BACKGROUND = 1_000;
/** A token that may name a process: a PID or a random suffix. */
const INSTANCE_TOKEN = /<id>|<time>|(?<=[./_-])(?=[a-z]*\d)[a-z0-9]{4,}/gi;
/** In a container, a PID can be shorter. */
const SHORT_NUMBER = /(?<=[./_-])\d{1,3}(?![a-z0-9])/gi;

/** Leaves the stream out, because a subject can be written before the run has seen the stream that stores it. */
const keyOf = ({ sort, group, name }: Place): string => `${sort === 'stream' ? '' : group} ${name}`;

/** Something that the test did not test, or could not judge. */
export interface Gap {
  readonly message: string;
  /** What `accept` calls it. A gap that only a change of the test should close has none. */
  readonly name?: string;
  /** The fault whose run has no result. */
  readonly faultId?: string;
}

export class Scope {
  readonly values: Values;
  /** What is not compared, with the reason. */
  readonly notes = new Set<string>();
  readonly warnings = new Set<string>();
  unexpectedExit: UnexpectedExit | undefined;
  /** Whether runs with a fault are traced. They are not if the test has a dump, or has that gap already. */
  tracesFaults = false;
  /** The sockets and files that the program has used in runs with a fault, by name. */
  readonly targetsAfterFaults = new Map<string, Target>();
  /** The address with NATS' default port to which the program has tried to connect. */
  fixedAddress: string | undefined;
  readonly #settings: Settings;
  readonly #gaps = new Map<string, Gap>();
  readonly #topics = new Set<string>();
  readonly #usedPatterns = new Set<string>();
  readonly #writtenOnce = new Set<string>();
  readonly #background = new Map<string, Place>();
  readonly #wildcards: string[] = [];
  /** The background places that the user ignores anyway. */
  readonly #named = new Set<string>();

  constructor(settings: Settings) {
    const { messages, buckets, responders, http, env } = settings;
    this.#settings = settings;
    this.values = new Values(JSON.stringify([messages, buckets, responders, http]), systemClock().now(), {
      ...process.env,
      ...env,
    });
  }

  get gaps(): Gap[] {
    return [...this.#gaps.keys()].sort().map((message) => this.#gaps.get(message)!);
  }

  addGap(text: string, name?: string, faultId?: string): void {
    const message = this.values.withoutSecrets(text);
    this.#gaps.set(message, { message, name: name && this.values.withoutSecrets(name), faultId });
  }

  /** Whether no run has reported on this topic yet. */
  isFirst(topic: string): boolean {
    return this.#topics.size < this.#topics.add(topic).size;
  }

  /** Learns from a run without input. What it writes, such as a heartbeat, depends on time and on restarts. */
  addBackground(place: Place, pids: () => readonly number[]): void {
    if (this.#writtenOnce.size >= MAX_BACKGROUND || this.isBackground(place)) return;
    const name = this.values
      .mask(place.name)
      .replace(INSTANCE_TOKEN, '*')
      .replace(SHORT_NUMBER, (number) => (pids().includes(Number(number)) ? '*' : number));
    const general = { ...place, name };
    const isInitialValue =
      holdsOneValue(place) &&
      !this.#writtenOnce.has(labelOf(place)) &&
      this.values.mask(place.name) === place.name;
    this.#writtenOnce.add(labelOf(place));
    if (isInitialValue) return;
    if (this.isIgnored(place)) this.#named.add(keyOf(general));
    this.#background.set(keyOf(general), general);
    if (general.name.includes('*')) this.#wildcards.push(keyOf(general));
  }

  isBackground(place: Place): boolean {
    const key = keyOf(place);
    return this.#background.has(key) || this.#wildcards.some((pattern) => globMatches(pattern, key));
  }

  get backgroundNotes(): string[] {
    const places = [...this.#background.values()].filter((place) => !this.#named.has(keyOf(place)));
    return [...groupBy(places, (place) => labelOf({ ...place, name: '' }))].map(([owner, all]) => {
      const names = all.map(({ name }) => name).sort();
      const more = names.length > MAX_LISTED ? ` and ${names.length - MAX_LISTED} more` : '';
      return `${owner} ${names.slice(0, MAX_LISTED).join(', ')}${more}: written without any input`;
    });
  }

  /** Whether the user ignores a whole stream, or the bucket that it stores. */
  isStreamIgnored(stream: string): boolean {
    return this.#matches(this.#settings.ignore, (pattern) => pattern === stream.replace(/^KV_/, ''));
  }

  isIgnored(place: Place): boolean {
    return (
      this.#matches(this.#settings.ignore, (pattern) => isNamedBy(pattern, place)) || this.isBackground(place)
    );
  }

  /** Whether the user ignores a socket or a file. */
  isTargetIgnored(name: string): boolean {
    return this.#matches(this.#settings.ignore, (pattern) => globMatches(pattern, name));
  }

  /** Whether its payloads are split into records. The user can ignore an item by its index only in a whole payload. */
  hasBatches(place: Place): boolean {
    const namesIndex = (pattern: string): boolean =>
      /:.*\[\d+\]/.test(pattern) && isNamedBy(pattern.split(':')[0]!, place);
    return !holdsOneValue(place) && place.sort !== 'dump' && !this.#settings.ignore?.some(namesIndex);
  }

  isFieldIgnored(place: Place, path: string): boolean {
    // A pattern can name the field of a record, or its path in the batch.
    const paths = this.hasBatches(place) ? [path, `[0]${path && '.'}${path}`] : [path];
    return this.#matches(this.#settings.ignore, (pattern) => {
      const [, name, field] = /^([^:]+):(.+)$/.exec(pattern) ?? [];
      return (
        !!name &&
        isNamedBy(name, place) &&
        ['', '.*', '[*'].some((rest) => paths.some((one) => globMatches(field + rest, one)))
      );
    });
  }

  allowsDuplicates(place: Place): boolean {
    const { allowDuplicates = false } = this.#settings;
    if (holdsOneValue(place)) return false;
    return typeof allowDuplicates === 'boolean'
      ? allowDuplicates && place.sort !== 'dump'
      : this.#matches(allowDuplicates, (pattern) => isNamedBy(pattern, place));
  }

  get unusedPatterns(): string[] {
    const { ignore = [], allowDuplicates } = this.#settings;
    return [...ignore, ...(Array.isArray(allowDuplicates) ? allowDuplicates : [])].filter(
      (one) => !this.#usedPatterns.has(one),
    );
  }

  #matches(patterns: readonly string[] | undefined, isMatch: (pattern: string) => boolean): boolean {
    const matching = patterns?.filter(isMatch) ?? [];
    for (const pattern of matching) this.#usedPatterns.add(pattern);
    return matching.length > 0;
  }
}
