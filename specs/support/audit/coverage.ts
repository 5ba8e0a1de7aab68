// What the audit runs have used of the public surface, and which features have met on one actor.
import { KIND_OPTIONS } from '../../../actors/resources/index.ts';
import { ACTOR_SELECTOR, BULK_OPTIONS } from '../../../client/actor-set.ts';
import { CALL_OPTIONS, SEND_OPTIONS } from '../../../library/actors/handlers/context.ts';
import { HANDLERS_OPTIONS } from '../../../library/actors/handlers/options.ts';
import { FEATURES, suits } from './features.ts';

const OPTION_TABLES = {
  defineKind: KIND_OPTIONS,
  defineHandlers: HANDLERS_OPTIONS,
  call: CALL_OPTIONS,
  send: SEND_OPTIONS,
  selector: ACTOR_SELECTOR,
  bulk: BULK_OPTIONS,
};

function membersOf(object: object | null): string[] {
  if (object === null || Object.getPrototypeOf(object) === null) return [];
  const own = Object.getOwnPropertyNames(object).filter((name) => name !== 'constructor');
  return [...own, ...membersOf(Object.getPrototypeOf(object))];
}

export class Coverage {
  /** Such as `actor.retry`. It is read from the product, so a new member appears without a change here. */
  readonly surface = new Set(
    Object.entries(OPTION_TABLES).flatMap(([name, { fields }]) =>
      Object.keys(fields).map((key) => `${name}.${key}`),
    ),
  );
  readonly used = new Set<string>();
  readonly #pairs = new Set<string>();
  /** The features that each actor of the current run has had. */
  readonly #features = new Map<string, Set<string | undefined>>();

  /** Adds the object's members to the surface, and notes those that are read through the result. */
  watch<T extends object>(name: string, object: T): T {
    for (const member of membersOf(object)) this.surface.add(`${name}.${member}`);
    const get = (_: object, member: string | symbol) => {
      const value = (object as any)[member];
      this.used.add(`${name}.${String(member)}`);
      return typeof value === 'function' && !Object.hasOwn(object, member) ? value.bind(object) : value;
    };
    return new Proxy({}, { get }) as T;
  }

  given<T extends object>(name: keyof typeof OPTION_TABLES, options: T): T {
    for (const [key, value] of Object.entries(options))
      if (value !== undefined) this.used.add(`${name}.${key}`);
    return options;
  }

  met(id: string, features: readonly (string | undefined)[]): void {
    if (!this.#features.has(id)) this.#features.set(id, new Set());
    for (const feature of features) this.#features.get(id)!.add(feature);
  }

  endRun(): void {
    for (const features of this.#features.values())
      for (const one of features) for (const other of features) this.#pairs.add(`${one} + ${other}`);
    this.#features.clear();
  }

  /** Of the pairs that one sort of kind can have. */
  get unmetPairs(): string[] {
    return FEATURES.flatMap((one, at) =>
      FEATURES.slice(at + 1)
        .filter((other) => !one.kind || suits(other, one.kind))
        .map((other) => `${one.name} + ${other.name}`),
    ).filter((pair) => !this.#pairs.has(pair));
  }
}
