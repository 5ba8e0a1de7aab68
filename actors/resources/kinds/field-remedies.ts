// Describes a stored field that a release cannot read, with what to add for it. Pure.
//
// An entry of `upgrades` never guesses: it has a placeholder for each name or value that only the user knows. The same
// text is valid JavaScript and strict TypeScript.

import type { FieldTypes } from '../../../schemas/custom/releases.ts';
import { isOrdinary } from '../../../schemas/json.ts';
import {
  type DurableDefinition,
  type Field,
  type Misfit,
  OPEN,
  PLACEHOLDER,
  UNDECLARED,
  valueIn,
} from '../../machines/index.ts';

/** Without `from` and `misfit`, the release does not declare the field. */
export interface FieldProblem {
  readonly field: Field;
  /** The stored type, which is not the declared one. */
  readonly from?: string;
  /** A stored string is not the text of a number. */
  readonly hasOtherText?: boolean;
  readonly misfit?: Misfit;
  /** The field at the misfit that has left the initial value. */
  readonly rejected?: Field;
}

interface Declarations {
  readonly former: FieldTypes;
  readonly added: readonly Field[];
}

const MAX_VALUE_LENGTH = 80;

export function problemText(
  problem: FieldProblem,
  definition: DurableDefinition,
  changes: Declarations,
): string {
  const { field, from, misfit } = problem;
  const path = JSON.stringify(field.path);
  const option = definition.handlers ? 'state' : 'context';
  const schema = `\`${option}Schema\``;
  if (misfit) {
    const names = misfit.keys.map(String);
    const isField =
      names.length === 1 || definition.fields().types[names.slice(0, -1).join('.')] === 'object';
    const stripped =
      misfit.reason === UNDECLARED && isField ? { path: names.join('.'), owner: '', names } : undefined;
    const unknown = stripped ?? problem.rejected;
    const remedies = unknown
      ? undeclared(unknown, `to ${schema}`, definition, changes)
      : [`Correct the schema, or edit the actors, or ${conversion(problem, definition)}`];
    return [misfit.message, ...remedies].join('\n');
  }
  if (from) {
    const to = definition.fields().types[field.path];
    return [
      `the field ${path} has changed its type from ${from} to ${to}`,
      `If it can have both types, declare ${definition.dataSchema ? 'both in' : 'a'} ${schema}.`,
      `Otherwise ${conversion(problem, definition)}`,
    ].join('\n');
  }
  const place = [field.owner + option, ...field.names.slice(0, -1)].join('.');
  const line = `${keyOf(field.names.at(-1)!)}: undefined`;
  const hasSchema = definition.dataSchema && field.owner === '';
  const where = hasSchema ? `with its type to ${schema}` : `to the initial \`${place}\` as \`${line}\``;
  return [
    `this release does not declare the field ${path}`,
    ...undeclared(field, where, definition, changes),
  ].join('\n');
}

/** Whether the printed conversion to a number keeps this text. */
export function isTextOfNumber(text: unknown): boolean {
  return JSON.stringify(Number(text) || 0) === text;
}

function undeclared(
  field: Field,
  where: string,
  definition: DurableDefinition,
  changes: Declarations,
): string[] {
  const to = newNameOf(field, definition.fields().types, changes) ?? PLACEHOLDER;
  const root = rootOf(field, definition);
  const [former, next] = [field.names, field.names.with(-1, to)];
  const ifSet = (names: readonly string[]) => `if (${pathTo(root, names, '?.')} !== undefined)`;
  const move = (from: readonly string[], to: readonly string[]) =>
    `${ifSet(from)} { ${pathTo(root, to)} = ${pathTo(root, from)}; delete ${pathTo(root, from)}; }`;
  const rename = append('rename', field, definition, move(former, next), move(next, former));
  const drop = append('drop', field, definition, `delete ${pathTo(root, former, '?.')};`, '');
  return [
    `If it is still used, add it ${where}.`,
    `If it is now called ${to === PLACEHOLDER ? 'otherwise' : JSON.stringify(to)}, ${rename}`,
    `If its values are no longer needed, ${drop}`,
  ];
}

/** The only new field beside this one that can hold its values. */
function newNameOf(field: Field, own: FieldTypes, { former, added }: Declarations): string | undefined {
  const parentOf = ({ owner, names }: Field) => owner + names.slice(0, -1).join('.');
  const isAlike = (other: Field) =>
    (former[field.path] ?? OPEN) === OPEN || typesIn(field, former) === typesIn(other, own);
  const candidates = added.filter((other) => parentOf(other) === parentOf(field) && isAlike(other));
  return candidates.length === 1 ? candidates[0]!.names.at(-1) : undefined;
}

/** The types of a field and of those inside it. */
function typesIn({ path }: Field, types: FieldTypes): string {
  const inside = Object.keys(types).filter((one) => one === path || one.startsWith(`${path}.`));
  return JSON.stringify(inside.sort().map((one) => [one.slice(path.length), types[one]]));
}

function conversion({ field, from, hasOtherText }: FieldProblem, definition: DurableDefinition): string {
  const { types, initial } = definition.fields();
  const root = rootOf(field, definition);
  const names = field.path === '' ? [PLACEHOLDER] : field.names;
  const [value, optional] = [pathTo(root, names), pathTo(root, names, '?.')];
  const entry = (up: string, down: string) => append('convert', field, definition, up, down);
  const to = types[field.path];
  if (from === 'null') {
    const given = field.owner === '' ? valueIn(initial, field) : undefined;
    const text = given !== undefined && isOrdinary(given) ? JSON.stringify(given) : '';
    const filled = text && text.length <= MAX_VALUE_LENGTH ? text : PLACEHOLDER;
    return entry(`if (${pathTo(root, names.slice(0, -1), '?.')}) ${value} ??= ${filled};`, '');
  }
  if (hasOtherText || [from, to].sort().join() !== 'number,string') {
    const open = from ? `if (${optional} != null) ${value} = ${PLACEHOLDER};` : `${value} = ${PLACEHOLDER};`;
    return entry(open, open);
  }
  const toText = `if (typeof ${optional} === 'number') ${value} = String(${value});`;
  const toNumber = `if (JSON.stringify(Number(${optional}) || 0) === ${optional}) ${value} = Number(${value});`;
  return to === 'string' ? entry(toText, toNumber) : entry(toNumber, toText);
}

function rootOf({ owner }: Field, { handlers }: DurableDefinition): string {
  return handlers ? 'state' : owner ? 'child.context' : 'record.actor.context';
}

/** `statements` are those of `up`, and those of `down`. */
function append(
  verb: string,
  field: Field,
  { handlers, upgrades = [] }: DurableDefinition,
  ...statements: string[]
): string {
  const name = JSON.stringify(`${upgrades.length + 1}-${verb}-${field.path.slice(-60)}`);
  const [up, down] = statements.map((body) => {
    if (body === '') return handlers ? '(state) => state' : '(record) => record';
    return handlers ? `(state) => { ${body} return state; }` : onRecord(body, field.owner);
  });
  const entry = `{ name: ${name}, up: ${up}, down: ${down} }`;
  const todo = entry.includes(PLACEHOLDER) ? `, and replace each ${PLACEHOLDER}` : '';
  return `append to \`upgrades\` the entry \`${handlers ? `upgradeState(${entry})` : entry}\`${todo}.`;
}

/** Unlike `structuredClone`, JSON separates the context from a status that shares it. It also has the type `any`. */
function onRecord(body: string, owner: string): string {
  const children = 'Object.values(record.actor.machine?.actors ?? {}).map(Object)';
  const isChild = `child.src === ${JSON.stringify(owner.split('/').at(-2))} && child.context`;
  const all = owner ? `for (const child of ${children}) if (${isChild}) { ${body} }` : body;
  return `(stored) => { const record = JSON.parse(JSON.stringify(stored)); ${all} return record; }`;
}

function keyOf(name: string): string {
  return /^[a-z_$][\w$]*$/i.test(name) ? name : JSON.stringify(name);
}

/** An actor can lack the parent of a field, so a path that is only read has `?.` after its first name. */
function pathTo(root: string, names: readonly string[], dot = '.'): string {
  return names.reduce((path, name, at) => {
    const isOptional = at > 0 && dot === '?.';
    if (keyOf(name) === name) return `${path}${isOptional ? dot : '.'}${name}`;
    return `${path}${isOptional ? dot : ''}[${keyOf(name)}]`;
  }, root);
}
