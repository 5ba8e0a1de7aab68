// Parses text into YAML syntax trees. kubectl accepts more than the YAML specification does, and the `yaml` package has
// no option for that, so its lexer is extended here. The package's version is pinned, and a spec compares with kubectl.
import { Composer, type Document, Lexer, type LineCounter, Parser, type YAMLError } from 'yaml';
import { MAX_DEPTH, TOO_DEEP } from './values.ts';

type Lexing<Result = string | null> = Generator<string, Result>;

/** The private members of the package's lexer that are used here. */
interface LexerInternals extends Pick<Lexer, 'lex'> {
  indentNext: number;
  flowLevel: number;
  pos: number;
  peek(length: number): string;
  parseFlowCollection(): Lexing;
  parseQuotedScalar(): Lexing;
  parsePlainScalar(): Lexing;
  pushIndicators(): Lexing<number>;
}

let LenientLexer: (new () => LexerInternals) | undefined;

/** Called on first use, so that importing the library does not load the `yaml` package. */
const defineLexer = (): (new () => LexerInternals) =>
  class extends (Lexer as unknown as new () => LexerInternals) {
    /** The lines inside brackets can have any indentation. */
    override *parseFlowCollection(): Lexing {
      const { indentNext } = this;
      this.indentNext = 0;
      const next = yield* super.parseFlowCollection();
      this.indentNext = indentNext;
      return next;
    }

    /** The lines inside quotes can have any indentation, and `\'` is an escape. */
    override *parseQuotedScalar(): Lexing {
      const { indentNext } = this;
      this.indentNext = 0;
      for (const text of super.parseQuotedScalar()) {
        yield text.startsWith('"') ? text.replace(/\\./g, (pair) => (pair === "\\'" ? "'" : pair)) : text;
      }
      this.indentNext = indentNext;
      return this.flowLevel > 0 ? 'flow' : 'doc';
    }

    /** In `[echo, total:]`, the colon is part of the string. */
    override *parsePlainScalar(): Lexing {
      if (this.flowLevel === 0) return yield* super.parsePlainScalar();
      const [marker, text] = [...super.parsePlainScalar()];
      const colon = /^:[,\]}]/.test(this.peek(2)) ? ':' : '';
      this.pos += colon.length;
      yield* [marker!, text + colon];
      return 'flow';
    }

    /** In `[cat, -]`, the dash is a string. */
    override *pushIndicators(): Lexing<number> {
      return this.flowLevel > 0 && /^-[,\]}]/.test(this.peek(2)) ? 0 : yield* super.pushIndicators();
    }
  };

/** All scalars in the trees are strings. The start of each line is recorded in `lines`. */
export function* syntaxTrees(text: string, lines: LineCounter): Generator<Document.Parsed> {
  const normalized = text
    .replace(/\r\n?/g, '\n')
    .replace(/(^|\n)\uFEFF/g, '$1')
    .replace(/(^|\n)---#/g, '$1--- #');
  const parser = new Parser(lines.addNewLine);
  lines.addNewLine(0);
  function* tokens(part: string) {
    for (const lexeme of createLexer().lex(part)) {
      yield* parser.next(lexeme);
      // The composer is recursive, and V8 can abort the process when it compiles a regular expression on a full stack.
      if (parser.stack.length > 2 * MAX_DEPTH) throw new RangeError(TOO_DEEP);
    }
    yield* parser.end();
  }
  for (const part of splitJsonStream(normalized.endsWith('\n') ? normalized : `${normalized}\n`)) {
    const options = { schema: 'failsafe', resolveKnownTags: false, merge: false, uniqueKeys: false };
    yield* new Composer(options).compose(tokens(part));
  }
}

/** The first error that kubectl would report too. */
export function syntaxError({ errors }: Document): YAMLError | undefined {
  return errors.find(({ message }) => !message.startsWith('Comments must be separated'));
}

/** Replacements for the package's messages that quote the file's text, which may be a password. */
const REDACTED_MESSAGES: Partial<Record<YAMLError['code'], string>> = {
  BAD_DIRECTIVE: 'Invalid directive',
  BAD_DQ_ESCAPE: 'Invalid escape sequence; use single quotes for a string with a backslash',
  TAG_RESOLVE_FAILED: 'Invalid tag; quote a string that starts with "!"',
};

/** The message of a syntax error, without any text of the file. */
export function syntaxErrorMessage({ code, message }: YAMLError): string {
  if (message.startsWith('Block scalar header includes'))
    return 'Invalid block scalar header; quote a string that starts with "|" or ">"';
  return REDACTED_MESSAGES[code] ?? (code === 'UNEXPECTED_TOKEN' ? message.split(': ')[0]! : message);
}

const HINTS: readonly (readonly [RegExp, string])[] = [
  [/^```/, 'remove the Markdown code fence'],
  [/^\s*\/[/*]/, 'JSON has no comments, and YAML comments start with #'],
  [/\u00a0/, 'the line has a no-break space (U+00A0)'],
];

/** The likely cause of a syntax error in a pasted line, to append to the message. */
export function hintFor(line: string): string {
  const hint = HINTS.find(([pattern]) => pattern.test(line));
  return hint ? `; ${hint[1]}` : '';
}

/** Splits JSON objects that follow each other without `---`, as `jq` prints them. The last part is the rest. */
function* splitJsonStream(text: string): Generator<string> {
  let start = 0;
  for (let end = endOfJson(text, start); end !== undefined; end = endOfJson(text, start)) {
    yield text.slice(start, end);
    start = end;
  }
  yield text.slice(start);
}

function endOfJson(text: string, start: number): number | undefined {
  if (!/^\s*\{/.test(text.slice(start))) return undefined;
  let depth = 0;
  let isQuoted = false;
  for (let at = start; at < text.length; at += 1) {
    const char = text[at];
    if (char === '\\') at += 1;
    else if (char === '"') isQuoted = !isQuoted;
    else if (!isQuoted && char === '{') depth += 1;
    else if (!isQuoted && char === '}' && --depth === 0)
      return isJson(text.slice(start, at + 1)) ? at + 1 : undefined;
  }
  return undefined;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

function createLexer(): LexerInternals {
  LenientLexer ??= defineLexer();
  return new LenientLexer();
}
