// Finds every `troupe` command in the strings of the product's source, and in what a command has printed.
import { readdirSync, readFileSync } from 'node:fs';
import { parseSync } from '@swc/core';

const FOLDERS = [
  'actors',
  'cli',
  'client',
  'daemon',
  'drivers',
  'gateway',
  'lab',
  'library',
  'messaging',
  'migrations',
  'schemas',
];

/** A command in a string, in which `‹name›` stands for an expression. */
export interface Site {
  /** The file and the command, as the table names it. */
  readonly id: string;
  /** Without the program. */
  readonly command: string;
  /** The text of the same line before and after the command. */
  readonly before: string;
  readonly after: string;
  /** A `mention` only names a command, as in `--keys does not apply to "troupe backup verify"`. */
  readonly sort: 'advice' | 'example' | 'mention';
}

/** The words with which a sentence goes on after a command that has no quotes. Quote a command to avoid this list. */
const PROSE = 'and|enables|first|into|on|prints|restores|stops|supports|to|with|wrote';
const UNQUOTED_END = new RegExp(`[,;)]|\\.( |$)| (${PROSE})\\b`);
const MENTION = /\b(apply to|by|for|from|like|of|only|that|stopped until) ["`]?troupe $/;
/** The calls, constants and properties whose strings are help, and those whose strings are names. */
const HELP = /^(addHelpText|argument|option|repair|\w*EXAMPLES?|examples?)$/;
const NAMES = /^(name|asAdministrator|summary)$/;
/** Some hints start with the program's name as the user typed it. */
const PROGRAM = /(?<![\w./-])troupe (?=[a-z‹-])|(?<=^ {2})‹command› ?/g;

type Syntax = Record<string, any>;

const isConcatenation = ({ type, operator }: Syntax) => type === 'BinaryExpression' && operator === '+';
const isText = (node: Syntax) =>
  ['StringLiteral', 'TemplateLiteral'].includes(node.type) || isConcatenation(node);

function nameOf(node: Syntax | undefined): string | undefined {
  if (node?.type === 'Identifier') return node.value;
  if (node?.callee?.value === 'shellWord') return nameOf(node.arguments[0]);
  return node && (nameOf(node.property) ?? nameOf(node.object ?? node.callee ?? node.expression));
}

/** The texts that an expression can have. `commands` are the constants that hold the start of a command. */
function textsOf(node: Syntax, commands: Map<string, string[]>): string[] {
  const of = (inner: Syntax) => textsOf(inner, commands);
  const joined = (parts: string[][]) =>
    parts.reduce((all, next) => all.flatMap((one) => next.map((text) => one + text)));
  if (node.type === 'StringLiteral') return [node.value];
  if (isConcatenation(node)) return joined([of(node.left), of(node.right)]);
  if (node.type === 'ConditionalExpression') return [node.consequent, node.alternate].flatMap(of);
  if (node.type !== 'TemplateLiteral') return commands.get(node.value) ?? [`‹${nameOf(node) ?? 'value'}›`];
  const expressions = [...node.expressions.map(of), ['']];
  return joined(node.quasis.flatMap(({ cooked }: Syntax, at: number) => [[cooked], expressions[at]]));
}

/** Each string of a file, with the name of the call, constant or property that has it. */
function* stringsIn(
  node: Syntax,
  owner = '',
  commands = new Map<string, string[]>(),
): Generator<[string, string]> {
  if (node.type === 'TsLiteralType') return;
  if (
    node.id?.value === 'command' &&
    node.init &&
    isText(node.init) &&
    textsOf(node.init, commands)[0]!.startsWith('troupe ')
  )
    return void commands.set('command', textsOf(node.init, commands));
  if (isText(node)) return yield* textsOf(node, commands).map((text): [string, string] => [text, owner]);
  // The lines of a help text.
  if (nameOf(node.callee) === 'join' && node.arguments[0]?.expression.value === '\n' && HELP.test(owner)) {
    const lines = node.callee.object.elements?.map(
      ({ expression }: Syntax) => textsOf(expression, commands)[0],
    );
    if (lines) return yield [lines.join('\n'), owner];
  }
  // A command that is built from a list of words.
  if (nameOf(node.callee) === 'join' && node.callee.object?.elements?.[0]?.expression.value === 'troupe')
    yield ['troupe ‹words›', owner];
  const name = nameOf(node.key ?? node.callee ?? (node.type === 'VariableDeclarator' ? node.id : undefined));
  const inner = name === 'join' ? owner : (name ?? (/Function/.test(node.type ?? '') ? '' : owner));
  for (const child of Object.values(node))
    if (child && typeof child === 'object') yield* stringsIn(child, inner, commands);
}

export function sitesIn(file: string, source: string): Site[] {
  return [...stringsIn(parseSync(source, { syntax: 'typescript', target: 'esnext' }))]
    .filter(([, owner]) => !NAMES.test(owner))
    .flatMap(([text, owner]) =>
      text
        .replaceAll('\\\n', '')
        .split('\n')
        .map((line) => [line, HELP.test(owner) || text.includes('Examples:')] as const),
    )
    .flatMap(([line, isHelp]) =>
      [...line.matchAll(PROGRAM)].map(({ index, 0: program }): Site => {
        const before = line.slice(0, index + program.length);
        const quote = /["'`]/.exec(line[index - 1] ?? '')?.[0];
        const isWholeLine = /^( {2}|\w+=\S+ )/.test(line) && !/^ *#/.test(line);
        const end = quote ?? (isWholeLine ? / +[#<>] |\)( |$)/ : UNQUOTED_END);
        const command = line.slice(before.length).split(end)[0]!.trimEnd();
        const sort = MENTION.test(before) ? 'mention' : isHelp ? 'example' : 'advice';
        const id = `${file}: ${command.replace(/(?<=[\w›])‹\w+›/g, '').replace(/^‹(context|where)› /, '')}`;
        return { id, command, before, after: line.slice(before.length + command.length), sort };
      }),
    );
}

export function findSites(): Site[] {
  return FOLDERS.flatMap((folder) =>
    readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => `${folder}/${name}`),
  )
    .filter((file) => file.endsWith('.ts'))
    .sort()
    .flatMap((file) => {
      const source = readFileSync(file, 'utf8');
      return /^(?! *(\/\/|\/?\*)).*(troupe[ ']|\$\{command\})/m.test(source) ? sitesIn(file, source) : [];
    });
}

/** Splits a command line as a shell does, without expansions. */
export function wordsOf(line: string): string[] {
  return (line.match(/(?:'[^']*'|"[^"]*"|[^\s'"])+/g) ?? []).map((word) =>
    word.replace(/'([^']*)'|"([^"]*)"/g, '$1$2'),
  );
}

/** Takes commands from output, and remembers which advice it was asked for. */
export class PrintedAdvice {
  readonly #sites = findSites();
  readonly #followed = new Set<string>();

  get followed(): string[] {
    return [...this.#followed].sort();
  }

  /** The command as it was printed, without the program. Throws unless the output has the whole text of that site. */
  take(id: string, output: string): string {
    const pattern = (text: string, expression: string) =>
      text
        .replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
        .replace(/^ {2}‹command›/, '  (?:troupe|node \\S+)')
        .replace(/‹\w+›/g, expression);
    for (const { before, command, after } of this.#sites.filter((site) => site.id === id)) {
      const end = after === '' ? '(?=$|[",;)])' : pattern(after, '.*?');
      const found = new RegExp(`${pattern(before, '.*?')}(${pattern(command, '[^"\\n]*?')})${end}`, 'm').exec(
        output,
      );
      if (!found) continue;
      this.#followed.add(id);
      return found[1]!.trim();
    }
    throw new Error(`the advice "${id}" is not in:\n${output}`);
  }
}
