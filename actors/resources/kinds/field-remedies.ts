// Describes a changed field, with the entry of `upgrades` that converts it. Pure.

import type { DurableDefinition, Field } from '../../machines/index.ts';

export type FieldChange = (
  | { readonly removed: readonly Field[]; readonly added: readonly Field[] }
  | { readonly field: Field; readonly from: string; readonly to: string }
) & {
  /** Only the stored values suggest it. */
  readonly isInferred?: true;
};

const MAX_LISTED = 5;
const CONVERTERS: Readonly<Record<string, string>> = {
  number: 'Number',
  string: 'String',
  bigint: 'BigInt',
  Date: 'new Date',
  Set: 'new Set',
  array: 'Array.from',
};

export function problemText(change: FieldChange, { handlers }: Pick<DurableDefinition, 'handlers'>): string {
  const isRetyped = 'from' in change;
  const field = isRetyped ? change.field : change.added[0]!;
  const problem = isRetyped
    ? `the field ${listed([field])} has changed its type from ${change.from} to ${change.to}`
    : `it has ${listed(change.added)} in place of ${listed(change.removed)}`;
  const [up, down] = (handlers ? onState : onRecord)(change, field.owner);
  const entry = handlers ? `upgradeState({ up: ${up}, down: ${down} })` : `{ up: ${up}, down: ${down} }`;
  const remedy = `${problem}; append to \`upgrades\` an entry such as \`${entry}\``;
  if (change.isInferred && (isRetyped || field.names.length > 1))
    return `${remedy}, or \`{ up: (record) => record, down: (record) => record }\` if the field has not changed`;
  return isRetyped ? remedy : `${remedy}, or use two releases if the fields are unrelated`;
}

function onState(change: FieldChange): string[] {
  return statementsFor(change, 'state', CONVERTERS).map((body) => `(state) => { ${body} return state; }`);
}

/** A record has dates, sets and the like in their stored form, so their converters do not apply. */
function onRecord(change: FieldChange, owner: string): string[] {
  const isChild = `child.src === ${JSON.stringify(owner.split('/').at(-2))} && child.context`;
  const inChildren = (body: string) =>
    `for (const child of Object.values(record.actor.machine?.actors ?? {})) if (${isChild}) { ${body} }`;
  const root = owner ? 'child.context' : 'record.actor.context';
  return statementsFor(change, root, { number: 'Number', string: 'String' })
    .map((body) => (owner ? inChildren(body) : body))
    .map((body) => `(stored) => { const record = structuredClone(stored); ${body} return record; }`);
}

/** Those of `up`, and those of `down`. */
function statementsFor(change: FieldChange, root: string, converters: typeof CONVERTERS): string[] {
  const at = ({ names }: Field) => root + accessorOf(names);
  // An actor can lack the field or its parent, and `String(undefined)` would be stored without an error.
  const optional = ({ names }: Field) =>
    root +
    accessorOf(names.slice(0, 1)) +
    names
      .slice(1)
      .map((name) => `?.${name}`)
      .join('');
  if ('from' in change) {
    const value = at(change.field);
    const converterTo = (type: string) => converters[type] ?? `TO_${type.toUpperCase()}`;
    return [change.to, change.from].map(
      (type) => `if (${optional(change.field)} != null) ${value} = ${converterTo(type)}(${value});`,
    );
  }
  const move = (from: Field, to: Field) =>
    `if (${optional(from)} !== undefined) { ${at(to)} = ${at(from)}; delete ${at(from)}; }`;
  const [former, next] = [change.removed[0]!, change.added[0]!];
  return [move(former, next), move(next, former)];
}

function listed(fields: readonly Field[]): string {
  const paths = fields.slice(0, MAX_LISTED).map(({ path }) => JSON.stringify(path));
  return paths.join(', ') + (fields.length > MAX_LISTED ? ', …' : '');
}

function accessorOf(names: readonly string[]): string {
  return names
    .map((name) => (/^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`))
    .join('');
}
