// Reads the statements of a TypeScript file: what each imports, declares and mentions. It knows names, not scopes.
import { readFileSync } from 'node:fs';
import { parseSync } from '@swc/core';

/** `bytes` has one leading byte more than the file, because SWC counts positions in bytes from 1. */
export function parseFile(path) {
  const text = readFileSync(path, 'utf8');
  const { body } = parseSync(text, { syntax: 'typescript', target: 'esnext', tsx: path.endsWith('x') });
  return { body, bytes: Buffer.from(` ${text}`) };
}

/** Fields whose identifier names a member, and so refers to no declaration. */
const isMemberName = (node, field) =>
  ((field === 'key' || field === 'property') &&
    !node.computed &&
    node.type !== 'AssignmentPatternProperty') ||
  (field === 'right' && node.type === 'TsQualifiedName') ||
  field === 'qualifier';

/** `node` and its descendants, without the names of members. */
export function nodesIn(node, found = []) {
  if (typeof node !== 'object' || node === null) return found;
  if (node.type) found.push(node);
  for (const [field, child] of Object.entries(node))
    if (field !== 'span' && !(child?.type === 'Identifier' && isMemberName(node, field)))
      nodesIn(child, found);
  return found;
}

export function namesIn(node) {
  return nodesIn(node).flatMap(({ type, value }) => (type === 'Identifier' ? value : []));
}

export function declaredBy(statement) {
  const { declarations, identifier, id = identifier } = statement.declaration ?? statement;
  if (declarations) return declarations.flatMap((one) => namesIn({ ...one.id, typeAnnotation: undefined }));
  return id?.type === 'Identifier' ? [id.value] : [];
}

/** The names of an import or export list. `original` is the name in the module `from`, or `*` for all of it. */
export function bindingsOf({ specifiers = [], source, typeOnly }) {
  return specifiers.map((one) => ({
    name: (one.local ?? one.exported ?? one.orig ?? one.name).value,
    original: one.type.includes('Namespace') ? '*' : (one.imported ?? one.orig ?? one.local).value,
    from: source?.value,
    isType: typeOnly || one.isTypeOnly,
  }));
}
