// The types of the built-in kinds, and the looser forms of them that writes accept.

export type { Kinds } from '../schemas/kind-types.ts';

/** Drops the index signature, so that the compiler reports a misspelt top-level field. */
type Declared<T> = { [K in keyof T as string extends K ? never : K]: T[K] };

/** Fields that `@kubernetes/client-node` types as Date. */
type TimeField = `${string}Time` | `${string}Timestamp` | 'time' | 'timeAdded' | 'startedAt' | 'finishedAt';

type Loose<T, Removal> = unknown extends T
  ? unknown
  : T extends string
    ? string
    : T extends readonly (infer Item)[]
      ? readonly Loose<Item, never>[]
      : T extends object
        ? LooseObject<T, Removal>
        : T;

/** An interface is not assignable to `Record<string, unknown>`, so free-form values take any object. */
type LooseObject<T, Removal> = [keyof T, unknown] extends [string | number, T[keyof T]]
  ? string extends keyof T
    ? object
    : Fields<T, Removal>
  : Fields<T, Removal>;

type Fields<T, Removal> = {
  readonly [K in keyof T]?: Loose<T[K], Removal> | Removal | (K extends TimeField ? Date : never);
};

/**
 * An object to write. The compiler checks field names and types. The cluster checks required fields and enumerated
 * values, which `kubernetes-types` and `@kubernetes/client-node` declare as optional fields and plain strings.
 */
export type Manifest<T> = Fields<Declared<T>, never>;

/** A JSON merge patch (RFC 7386): null removes a field, and a list replaces the whole list. */
export type Patch<T> = Fields<Declared<T>, null>;

interface Identified {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata?: object;
}

/** An object of any kind to write. The compiler does not check its fields. */
export type AnyManifest = Identified | (Identified & { readonly [field: string]: unknown });
