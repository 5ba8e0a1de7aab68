// A record as the steps see it. It has only the fields that they read, so that a change of today's types changes no
// step.

export type Fields = Readonly<Record<string, unknown>>;

export interface StoredRecord<Context = Fields, Spec = Fields, Status = Fields> {
  readonly object: {
    readonly apiVersion?: string;
    readonly kind?: string;
    readonly metadata: { readonly name?: string; readonly generation?: number; readonly labels?: Fields };
    readonly spec?: Spec;
    readonly status?: Status;
  };
  readonly actor: {
    readonly value: unknown;
    readonly context: Context;
    readonly deadlines: Readonly<Record<string, number>>;
    readonly applied?: string;
    readonly version?: number;
  };
}

/** Returns the same object if the record needs no change. */
export type Step = (record: StoredRecord) => StoredRecord;

export function withContext({ object, actor }: StoredRecord, context: Fields): StoredRecord {
  return { object, actor: { ...actor, context } };
}
