// Describes a changed field, with the entry of `upgrades` that converts it. Pure.
//
// An entry never guesses. It is complete only if one field has moved, or if a number has become its text or the
// reverse. Any other has a placeholder for each value. The same text is valid JavaScript and strict TypeScript.

import { type DurableDefinition, type Field, PLACEHOLDER } from '../../machines/index.ts';

export interface Replacement {
  readonly removed: readonly Field[];
  readonly added: readonly Field[];
  /** The only way in which the value can have moved. Each is the removed or added field, or is inside it. */
  readonly move?: { readonly from: Field; readonly to: Field };
  /** The fields may be the initial entries of a map. */
  readonly mayBeEntries?: boolean;
}

export interface NewType {
  readonly field: Field;
  readonly from: string;
  readonly to: string;
  /** A stored string is not the text of a number. */
  readonly hasOtherText?: boolean;
  /** Only the stored values suggest it. */
  readonly isInferred?: true;
}

export type FieldChange = Replacement | NewType;

/** Those of `up`, and those of `down`. */
type Statements = readonly [string, string];

const MAX_LISTED = 5;

export function problemText(
  change: FieldChange,
  { handlers, upgrades = [] }: Pick<DurableDefinition, 'handlers' | 'upgrades'>,
): string {
  const { path } = 'from' in change ? change.field : change.added[0]!;
  const name = JSON.stringify(`${upgrades.length + 1}-${path.slice(-60)}`);
  const keep = `append to \`upgrades\` the entry \`{ name: ${name}, up: (record) => record, down: (record) => record }\``;
  const entry = entryFor(change, name, !!handlers);
  const append =
    `append to \`upgrades\` the entry \`${entry}\`` +
    (entry.includes(PLACEHOLDER) ? `, and replace each ${PLACEHOLDER} by the value for that field` : '');
  if ('from' in change) {
    const { field, from, to } = change;
    return change.isInferred
      ? `the field ${listed([field])} is stored as ${from}, and its initial value is ${to}; ` +
          `if its type has not changed, ${keep}; otherwise ${append}`
      : `the field ${listed([field])} has changed its type from ${from} to ${to}; ${append}`;
  }
  const problem = `it has ${listed(change.added)} in place of ${listed(change.removed)}`;
  return change.mayBeEntries
    ? `${problem}; if no value has moved, as when the initial entries of a map change, ${keep}; otherwise ${append}`
    : `${problem}; if the fields are unrelated, use two releases; otherwise ${append}`;
}

/** Whether the printed conversion to a number keeps this text. */
export function isTextOfNumber(text: unknown): boolean {
  return JSON.stringify(Number(text) || 0) === text;
}

function entryFor(change: FieldChange, name: string, isState: boolean): string {
  const { owner } = 'from' in change ? change.field : change.added[0]!;
  const root = isState ? 'state' : owner ? 'child.context' : 'record.actor.context';
  const statements = 'from' in change ? conversions(change, root) : replacements(change, root);
  const [up, down] = statements.map((body) =>
    isState ? `(state) => { ${body} return state; }` : onRecord(body, owner),
  );
  const entry = `{ name: ${name}, up: ${up}, down: ${down} }`;
  return isState ? `upgradeState(${entry})` : entry;
}

/** `Object` makes TypeScript accept any field. */
function onRecord(body: string, owner: string): string {
  const children = 'Object.values(record.actor.machine?.actors ?? {}).map(Object)';
  const isChild = `child.src === ${JSON.stringify(owner.split('/').at(-2))} && child.context`;
  const all = owner ? `for (const child of ${children}) if (${isChild}) { ${body} }` : body;
  return `(stored) => { const record = Object(structuredClone(stored)); ${all} return record; }`;
}

function conversions({ field, from, to, hasOtherText, isInferred }: NewType, root: string): Statements {
  const value = pathTo(root, field.names);
  const optional = optionalPathTo(root, field.names);
  if (isInferred || hasOtherText || [from, to].sort().join() !== 'number,string') {
    const open = `if (${optional} != null) ${value} = ${PLACEHOLDER};`;
    return [open, open];
  }
  const toText = `if (typeof ${optional} === 'number') ${value} = String(${value});`;
  const toNumber = `if (JSON.stringify(Number(${optional}) || 0) === ${optional}) ${value} = Number(${value});`;
  return to === 'string' ? [toText, toNumber] : [toNumber, toText];
}

function replacements({ removed, added, move }: Replacement, root: string): Statements {
  if (!move) return [placeholders(removed, added, root), placeholders(added, removed, root)];
  return [moved(move.from, move.to, removed[0]!, root), moved(move.to, move.from, added[0]!, root)];
}

/** A nested field is not deleted, since it may be an entry of a map. */
function placeholders(former: readonly Field[], next: readonly Field[], root: string): string {
  const assigned = next.map(({ names }) => {
    const guard = names.length > 1 ? `if (${optionalPathTo(root, names.slice(0, -1))}) ` : '';
    return `${guard}${pathTo(root, names)} = ${PLACEHOLDER};`;
  });
  const deleted = former.flatMap(({ names }) => (names.length > 1 ? [] : `delete ${pathTo(root, names)};`));
  return [...assigned, ...deleted].join(' ');
}

/** `dropped` is `from`, or an object around it, which is deleted once it is empty. */
function moved(from: Field, to: Field, dropped: Field, root: string): string {
  const parentsOf = ({ names }: Field) => names.slice(1).map((_, at) => pathTo(root, names.slice(0, at + 1)));
  const emptied = parentsOf(from).slice(dropped.names.length - 1);
  const statements = [
    ...parentsOf(to).map((parent) => `${parent} ??= {};`),
    `${pathTo(root, to.names)} = ${pathTo(root, from.names)};`,
    `delete ${pathTo(root, from.names)};`,
    ...emptied.reverse().map((parent) => `if (Object.keys(${parent}).length === 0) delete ${parent};`),
  ];
  return `if (${optionalPathTo(root, from.names)} !== undefined) { ${statements.join(' ')} }`;
}

function listed(fields: readonly Field[]): string {
  const paths = fields.slice(0, MAX_LISTED).map(({ path }) => JSON.stringify(path));
  return paths.join(', ') + (fields.length > MAX_LISTED ? ', …' : '');
}

function pathTo(root: string, names: readonly string[]): string {
  const accessorOf = (name: string) =>
    /^[a-z_$][\w$]*$/i.test(name) ? `.${name}` : `[${JSON.stringify(name)}]`;
  return root + names.map(accessorOf).join('');
}

/** An actor can lack the parent of a field. The name of a nested field is an identifier. */
function optionalPathTo(root: string, [first, ...nested]: readonly string[]): string {
  return [pathTo(root, [first!]), ...nested].join('?.');
}
