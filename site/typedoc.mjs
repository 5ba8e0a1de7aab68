// Writes the API reference as Markdown, from the declarations of each entry point in package.json.
// TypeScript 7 has no compiler API, so TypeDoc reads them with the TypeScript of this folder.
import { readFileSync } from 'node:fs';
import { join, posix } from 'node:path';
import { Application, Comment, Converter, makeRecursiveVisitor, ReflectionKind } from 'typedoc';
import { MarkdownPageEvent, MarkdownTheme } from 'typedoc-plugin-markdown';
import ts from 'typescript';
import { SetupProblem } from '../setup/run.mjs';

const SUPPORTING = 'Supporting types';
/** A type that is not exported gets a page if it is within this many references of an export. */
const SUPPORTING_DEPTH = 2;
const LONG_SIGNATURE = /^function \w+<.{100,}/gm;

const SUMMARIES = {
  'troupe/actors': 'Define durable actors, and run them in your service.',
  'troupe/browser': 'Follow and call actors from a web page.',
  'troupe/lab': 'Test actors, manifests and programs under faults.',
  troupe: 'Start a cluster or connect to one, and work with its objects.',
  [SUPPORTING]: 'Types that appear in signatures. They are not exported, and their names can change.',
};

const OPTIONS = {
  plugin: ['typedoc-plugin-markdown', 'typedoc-plugin-missing-exports'],
  name: 'API reference',
  readme: 'none',
  logLevel: 'Warn',
  internalModule: SUPPORTING,
  groupOrder: ['Functions', 'Classes', 'Variables', 'Constructors', 'Properties', '*', 'Modules'],
  disableSources: true,
  excludeExternals: true,
  excludeProtected: true,
  hidePageHeader: true,
  pageTitleTemplates: { member: '{name}' },
  useCodeBlocks: true,
  expandObjects: true,
  expandParameters: true,
  indexFormat: 'table',
  parametersFormat: 'table',
  theme: 'examples-first',
};

/** Puts the description and the example of a function or a method before its signature, which can fill a screen. */
class ExamplesFirst extends MarkdownTheme {
  getRenderContext(page) {
    const context = super.getRenderContext(page);
    const { partials } = context;
    const { signature } = partials;
    partials.signature = (model, options) => {
      const comment = model.comment ?? (options.multipleSignatures ? undefined : model.parent.comment);
      if (!comment || options.hideTitle) return signature(model, options);
      const { headingLevel } = options;
      // `@returns` is the only part of the comment that is shown with the signature.
      const bare = Object.create(model, { comment: { value: new Comment([], comment.getTags('@returns')) } });
      const heading = comment.blockTags.length > 0 ? [`${'#'.repeat(headingLevel)} Signature`] : [];
      return [partials.comment(comment, { headingLevel }), ...heading, signature(bare, options)].join('\n\n');
    };
    return context;
  }
}

export async function writeReference(root, out) {
  const app = await Application.bootstrapWithPlugins({ ...OPTIONS, out }, []);
  app.renderer.defineTheme(OPTIONS.theme, ExamplesFirst);
  app.converter.on(Converter.EVENT_RESOLVE_BEGIN, ({ project }) => {
    removeDistantTypes(project);
    for (const reflection of Object.values(project.reflections)) clarify(reflection);
  });
  app.renderer.on(MarkdownPageEvent.END, (page) => {
    // The site would show the HTML anchors of table rows as text.
    page.contents = page.contents
      .replace(/<a id="[^"]*"><\/a> ?/g, '')
      .replace(LONG_SIGNATURE, wrapSignature);
  });
  await app.generateOutputs(app.converter.convert(entryPoints(root)));
  if (app.logger.hasErrors()) throw new SetupProblem('the API reference has errors, see above');
}

function entryPoints(root) {
  const { name, exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  // A shared export is described under the first entry point that has it, so the main one comes last.
  const [main, ...others] = Object.keys(exports).filter((path) => exports[path].require);
  const paths = [...others, main];
  const fileOf = (path) => join(root, exports[path].require.types);
  const options = { strict: true, module: ts.ModuleKind.NodeNext, types: ['node'] };
  const host = ts.createCompilerHost(options);
  host.readFile = (path) => tagFunctions(ts.sys.readFile(path));
  const program = ts.createProgram(paths.map(fileOf), options, host);
  return paths.map((path) => ({
    displayName: posix.join(name, path),
    program,
    sourceFile: program.getSourceFile(fileOf(path)),
  }));
}

/** TypeDoc shows the signatures of a constant, such as `defineKind`, only if its comment has this tag. */
function tagFunctions(text) {
  return text?.replace(
    /(?:\/\*\*((?:[^*]|\*(?!\/))*)\*\/\n)?(export declare const \w+: (?:typeof |[(<]))/g,
    (_, comment = '', declaration) => `/** @function ${comment}*/\n${declaration}`,
  );
}

/** Gives each type parameter its own line. */
function wrapSignature(line) {
  let depth = 0;
  let isPastList = false;
  return line.replace(/=>|, |[<([{}\])>]/g, (mark) => {
    if (isPastList || mark === '=>') return mark;
    if (mark === ', ') return depth === 1 ? ',\n  ' : mark;
    if ('<([{'.includes(mark)) return ++depth === 1 ? '<\n  ' : mark;
    isPastList = --depth === 0;
    return isPastList ? '\n>' : mark;
  });
}

function removeDistantTypes(project) {
  const modules = project.getReflectionsByKind(ReflectionKind.Module);
  const members = modules.flatMap(({ children = [] }) => children).filter((one) => !modules.includes(one));
  const distant = new Set(members.filter(({ parent }) => parent.name === SUPPORTING));
  let level = members.filter((member) => !distant.has(member));
  for (let depth = 0; depth < SUPPORTING_DEPTH; depth += 1)
    level = level.flatMap(referencesOf).filter((target) => distant.delete(target));
  for (const member of distant) project.removeReflection(member);
}

function referencesOf(member) {
  const targets = [];
  const visitor = makeRecursiveVisitor({
    reference: ({ reflection }) => targets.push(reflection),
    reflection: ({ declaration }) => visit(declaration),
  });
  function visit(reflection) {
    for (const type of [reflection.type, ...(reflection.extendedTypes ?? [])]) type?.visit(visitor);
    reflection.traverse(visit);
  }
  visit(member);
  return targets;
}

function clarify(reflection) {
  const { name, type, comment } = reflection;
  if (reflection.kindOf(ReflectionKind.Module) && name in SUMMARIES)
    reflection.comment = new Comment([{ kind: 'text', text: SUMMARIES[name] }]);
  // The overload with an example is the one that most users need.
  const examplesOf = (signature) => signature.comment?.getTags('@example').length ?? 0;
  reflection.signatures?.sort((a, b) => examplesOf(b) - examplesOf(a));
  // A destructured parameter has no name.
  if (name === '__namedParameters') reflection.name = type?.name === 'TypedKind' ? 'kind' : 'options';
  // A property that has the type of another class's method would show both comments.
  if (comment && type?.declaration?.signatures?.length === 1)
    type.declaration.signatures[0].comment = undefined;
}
