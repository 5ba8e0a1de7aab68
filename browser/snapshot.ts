// The snapshot of a remote actor, and the types that it takes from the actor's kind.
import type { PublicSnapshot, PublicTypes } from '../schemas/custom/public-snapshot.ts';

/** What `remoteActor` needs to know of `typeof Kind`. */
export interface RemoteKind {
  readonly types?: { readonly event: unknown; readonly replies?: unknown; readonly state?: string };
  readonly '~public'?: PublicTypes;
}

export type TypesOf<Kind extends RemoteKind> = NonNullable<Kind['types']> & NonNullable<Kind['~public']>;
export type StateOf<Kind extends RemoteKind> = NonNullable<TypesOf<Kind>['state']>;

/** The functions that a page cannot call. The names are unknown if their type is `string`. */
export type InternalOf<Kind> = Kind extends { readonly '~internal'?: infer Names }
  ? string extends keyof Names
    ? never
    : keyof Names
  : never;

/** A state value, or a part of one. */
type PartialValue<Value> = Value extends string
  ? Value
  : (keyof Value & string) | { readonly [Key in keyof Value]?: PartialValue<NonNullable<Value[Key]>> };

interface Common<Kind extends RemoteKind> {
  /** False for an actor that its next event will create, and that is shown in its initial state. */
  readonly exists: boolean;
  /** False while the stream is down, when the snapshot may be outdated. */
  readonly connected: boolean;
  readonly revision: number;
  /** By name, the texts of the running invocations, if the kind has `publicProgress`. */
  readonly progress: Readonly<Record<string, string | undefined>>;
  /** Takes a path such as `shipping.packed`, or a state value, as in xstate. */
  matches(state: StateOf<Kind> | PartialValue<TypesOf<Kind>['value']>): boolean;
  hasTag(tag: TypesOf<Kind>['tag']): boolean;
}

/**
 * `loading` lasts until the first snapshot arrives, and `stopped` means that there is no such actor. With `error`,
 * the machine has failed or the server has refused the stream.
 */
export type RemoteSnapshot<Kind extends RemoteKind = RemoteKind> = Common<Kind> &
  (
    | {
        readonly status: 'active' | 'done';
        readonly value: TypesOf<Kind>['value'];
        readonly context: TypesOf<Kind>['context'];
        readonly error?: undefined;
      }
    | {
        readonly status: 'loading' | 'stopped' | 'error';
        readonly value: TypesOf<Kind>['value'] | Record<string, never>;
        readonly context: Partial<TypesOf<Kind>['context']>;
        readonly error?: Error;
      }
  );

export type SnapshotData = Omit<PublicSnapshot, 'status'> & {
  readonly status: RemoteSnapshot['status'];
  readonly error?: Error;
};

export const LOADING: SnapshotData = {
  status: 'loading',
  exists: false,
  revision: 0,
  value: {},
  context: {},
  tags: [],
};

export function snapshotOf<Kind extends RemoteKind>(
  { tags, ...data }: SnapshotData,
  connected: boolean,
  progress: RemoteSnapshot['progress'] = {},
): RemoteSnapshot<Kind> {
  return {
    ...(data.status === 'error' && { error: new Error('the machine of the actor has failed') }),
    ...data,
    connected,
    progress,
    matches: (state: unknown) => matches(typeof state === 'string' ? valueOfPath(state) : state, data.value),
    hasTag: (tag: string) => tags.includes(tag),
  } as RemoteSnapshot<Kind>;
}

function valueOfPath(path: string): unknown {
  const keys = path.split(/(?<!\\)\./).map((key) => key.replaceAll('\\.', '.'));
  const last: unknown = keys.pop();
  return keys.reduceRight((inner, key) => ({ [key]: inner }), last);
}

function matches(wanted: unknown, value: unknown): boolean {
  if (typeof value === 'string') return wanted === value;
  const children = value as Record<string, unknown>;
  if (typeof wanted === 'string') return Object.hasOwn(children, wanted);
  return Object.entries(wanted as object).every(
    ([key, inner]) => Object.hasOwn(children, key) && matches(inner, children[key]),
  );
}
