// Finds the declarations of a built package: those that its entry points export, and those that these refer to.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { bindingsOf, declaredBy, namesIn, nodesIn, parseFile } from './syntax.mjs';

const fileOf = (importer, from) => join(dirname(importer), from.replace(/\.[jt]sx?$/, '.d.ts'));

/** A declaration is `{ name, file, parts }`. It has several parts if it is overloaded or merged. */
export class Declarations {
  /** For each entry point, such as `troupe/actors`, its declarations by exported name. */
  entries = new Map();
  #modules = new Map();

  constructor(root) {
    const { name, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    for (const [path, { require }] of Object.entries(exports))
      if (require)
        this.entries.set(name + path.slice(1), new Map(this.#exportsOf(join(root, require.types))));
  }

  /** The declarations of this package that one refers to. */
  usedBy({ parts }) {
    return parts.flatMap(({ file, node }) =>
      nodesIn(node).flatMap((one) => {
        if (one.type === 'TsImportType')
          return this.#follow(file, one.argument.value, namesIn(one.qualifier)[0]) ?? [];
        const reference = one.typeName ?? one.exprName ?? one.superClass ?? one.expression;
        const [name] = namesIn(reference);
        const namespace = this.#module(file).bindings.find(
          (binding) => binding.name === name && binding.original === '*',
        );
        const member = (reference?.right ?? reference?.property)?.value;
        return (
          (namespace ? this.#follow(file, namespace.from, member) : name && this.#find(file, name)) ?? []
        );
      }),
    );
  }

  /** A namespace yields its members, as `toolkit.name`. */
  #exportsOf(file, prefix = '') {
    return this.#module(file).body.flatMap((statement) => {
      if (!statement.type.startsWith('Export')) return [];
      if (statement.type === 'ExportAllDeclaration')
        return this.#exportsOf(fileOf(file, statement.source.value), prefix);
      return [...declaredBy(statement).map((name) => ({ name })), ...bindingsOf(statement)].flatMap(
        ({ name, original, from }) =>
          original === '*'
            ? this.#exportsOf(fileOf(file, from), `${prefix}${name}.`)
            : [[prefix + name, this.#find(file, name) ?? { name, file, parts: [] }]],
      );
    });
  }

  #find(file, name) {
    const { body, declared, bindings } = this.#module(file);
    if (declared.has(name)) return declared.get(name);
    const binding = bindings.find((one) => one.name === name && (one.from || one.original !== name));
    if (binding)
      return binding.from
        ? this.#follow(file, binding.from, binding.original)
        : this.#find(file, binding.original);
    const stars = body.filter(({ type }) => type === 'ExportAllDeclaration');
    return stars.map(({ source }) => this.#follow(file, source.value, name)).find(Boolean);
  }

  #follow(file, from, name) {
    return from.startsWith('.') ? this.#find(fileOf(file, from), name) : undefined;
  }

  /** Also loads the modules that it imports, since any of them can add to an interface with `declare module`. */
  #module(file) {
    if (this.#modules.has(file)) return this.#modules.get(file);
    const { body, bytes } = parseFile(file);
    const partOf = (statement) => ({
      file,
      node: statement.declaration ?? statement,
      text: bytes.toString('utf8', statement.span.start, statement.span.end),
    });
    const module = { body, declared: new Map(), bindings: body.flatMap(bindingsOf) };
    this.#modules.set(file, module);
    for (const statement of body)
      for (const name of declaredBy(statement))
        module.declared.set(name, {
          name,
          file,
          parts: [...(module.declared.get(name)?.parts ?? []), partOf(statement)],
        });
    for (const { type, source, id, body: block } of body) {
      if (source?.value.startsWith('.')) this.#module(fileOf(file, source.value));
      if (type !== 'TsModuleDeclaration') continue;
      for (const added of block.body)
        this.#follow(file, id.value, declaredBy(added)[0])?.parts.push(partOf(added));
    }
    return module;
  }
}
