// The record upgrade for a built-in kind whose context fields were renamed.

import { type RecordUpgrade, upOnly } from './versions.ts';

/**
 * New name by former name. `fields` renames within the value, and `each` within every value of a map. No new name may
 * be a former name of the same object, so that renaming twice changes nothing.
 */
interface FieldNames<Name = string> {
  readonly [former: string]:
    | Name
    | { readonly to: Name; readonly fields?: FieldNames; readonly each?: FieldNames };
}

export interface FieldRenaming<Context> extends RecordUpgrade {
  /**
   * Returns a context of any version with the current names. Only a record's own actor upgrades it, so code that reads
   * the context from the view or the store must call this.
   */
  current(context: object): Omit<Context, 'object'>;
  /** Adapts a function of the context for an earlier upgrade, which runs before the fields are renamed. */
  reading<Result>(read: (context: Context) => Result): (context: object) => Result;
}

export function renameFields<Context>(names: FieldNames<keyof Context & string>): FieldRenaming<Context> {
  return {
    ...upOnly(({ object, actor }) => ({
      object,
      actor: { ...actor, context: renamed(actor.context, names) },
    })),
    current: (context) => renamed(context, names) as Omit<Context, 'object'>,
    reading: (read) => (context) => read(renamed(context, names) as Context),
  };
}

function renamed(value: object, names: FieldNames): Record<string, unknown> {
  const entries = Object.entries(value).map(([name, inner]) => {
    const rule = Object.hasOwn(names, name) ? names[name]! : name;
    if (typeof rule === 'string') return [rule, inner];
    const { to, fields, each } = rule;
    if (inner && fields) return [to, renamed(inner, fields)];
    if (!inner || !each) return [to, inner];
    const items = Object.entries<object>(inner).map(([key, item]) => [key, renamed(item, each)]);
    return [to, Object.fromEntries(items)];
  });
  return Object.fromEntries(entries);
}
