// Parses the text of a label selector into requirements, with Kubernetes' grammar and error messages. It checks only
// the syntax. selector.ts validates the keys and values.
import type { Requirement, SelectorOperator } from './selector.ts';

const SYMBOLS = ['==', '!=', '=', '!', '(', ')', ',', '>', '<'] as const;
const SPECIAL = /[=!(),<>\s]/;
const BINARY = ['in', 'notin', '=', '==', '!=', 'gt', 'lt'];

interface Token {
  readonly type: 'word' | 'symbol' | 'end';
  readonly text: string;
}

class SelectorSyntaxError extends Error {}

/** The message for an error within one requirement. */
export function unparsable(reason: string): string {
  return `unable to parse requirement: ${reason}`;
}

/** Returns the requirements, or the message of a syntax error. */
export function parseRequirements(text: string): Requirement[] | string {
  try {
    return new SelectorParser(tokensOf(text)).requirements();
  } catch (error) {
    if (error instanceof SelectorSyntaxError) return error.message;
    throw error;
  }
}

function tokensOf(text: string): Token[] {
  const tokens: Token[] = [];
  let at = 0;
  while (at < text.length) {
    if (/\s/.test(text[at]!)) {
      at += 1;
      continue;
    }
    const symbol = SYMBOLS.find((candidate) => text.startsWith(candidate, at));
    if (symbol !== undefined) {
      tokens.push({ type: 'symbol', text: symbol });
      at += symbol.length;
      continue;
    }
    const start = at;
    while (at < text.length && !SPECIAL.test(text[at]!)) at += 1;
    tokens.push({ type: 'word', text: text.slice(start, at) });
  }
  return tokens;
}

const END: Token = { type: 'end', text: '' };

class SelectorParser {
  private readonly tokens: readonly Token[];
  private position = 0;

  constructor(tokens: readonly Token[]) {
    this.tokens = tokens;
  }

  requirements(): Requirement[] {
    const found: Requirement[] = [];
    if (this.peek().type === 'end') return found;
    for (;;) {
      const first = this.peek();
      if (first.type !== 'word' && first.text !== '!') {
        this.expected(first, "!, identifier, or 'end of string'", ', ');
      }
      found.push(this.wrappedRequirement());
      const after = this.next();
      if (after.type === 'end') return found;
      if (after.text !== ',') this.expected(after, "',' or 'end of string'", ', ');
      const following = this.peek();
      if (following.type !== 'word' && following.text !== '!') {
        this.expected(following, "identifier after ','", ', ');
      }
    }
  }

  private wrappedRequirement(): Requirement {
    try {
      return this.requirement();
    } catch (error) {
      throw error instanceof SelectorSyntaxError ? new SelectorSyntaxError(unparsable(error.message)) : error;
    }
  }

  private requirement(): Requirement {
    const absent = this.peek().text === '!' && this.peek().type === 'symbol';
    if (absent) this.next();
    const key = this.next();
    if (key.type !== 'word') this.expected(key, 'identifier', ', ');
    const following = this.peek();
    if (absent || following.type === 'end' || following.text === ',') {
      return { key: key.text, operator: absent ? '!' : 'exists', values: [] };
    }
    const operator = this.operator();
    const values = operator === 'in' || operator === 'notin' ? this.valueList() : [this.singleValue()];
    return { key: key.text, operator, values };
  }

  private operator(): SelectorOperator {
    const token = this.next();
    if (token.text === '>') return 'gt';
    if (token.text === '<') return 'lt';
    if (token.text === 'in' || token.text === 'notin') return token.text;
    if (token.text === '=' || token.text === '==' || token.text === '!=') return token.text;
    return this.expected(token, BINARY.join(', '), ', ');
  }

  /** Parses `(a,b)`. An empty position is the empty value. */
  private valueList(): string[] {
    const open = this.next();
    if (open.text !== '(') this.expected(open, "'('", ' ');
    const values = [this.listValue()];
    for (;;) {
      const token = this.next();
      if (token.text === ')') return [...new Set(values)];
      if (token.text !== ',') this.expected(token, "',' or ')'", ', ');
      values.push(this.listValue());
    }
  }

  private listValue(): string {
    const token = this.peek();
    if (token.text === ',' || token.text === ')') return '';
    if (token.type !== 'word') this.expected(token, "',', ')' or identifier", ', ');
    return this.next().text;
  }

  private singleValue(): string {
    const token = this.peek();
    if (token.type === 'end' || token.text === ',') return '';
    if (token.type !== 'word') this.expected(token, 'identifier', ', ');
    return this.next().text;
  }

  private peek(): Token {
    return this.tokens[this.position] ?? END;
  }

  private next(): Token {
    const token = this.peek();
    this.position += 1;
    return token;
  }

  private expected(token: Token, what: string, separator: ', ' | ' '): never {
    throw new SelectorSyntaxError(`found '${token.text}'${separator}expected: ${what}`);
  }
}
