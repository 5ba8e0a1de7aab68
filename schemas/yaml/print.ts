// Prints YAML that kubectl and parsers of YAML 1.1 and 1.2 all read back as the same value.
import { Document, visit } from 'yaml';
import { plainValue } from './scalars.ts';

/** Characters that JSON leaves unescaped, and that kubectl rejects or treats as line breaks, or that reorder text. */
const UNPRINTABLE = /[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff\p{Bidi_Control}]/gu;

/** YAML as kubectl prints it: sorted keys, unindented lists and no line wrapping. */
export function toYaml(object: unknown): string {
  return print(object, 'literal');
}

/** Like {@link toYaml}, but without block scalars, which would take in the comments and empty lines that follow. */
export function toYamlFragment(object: unknown): string {
  return print(object, false);
}

function print(object: unknown, blockQuote: 'literal' | false): string {
  const document = new Document(object, {
    compat: 'yaml-1.1',
    sortMapEntries: true,
    aliasDuplicateObjects: false,
  });
  visit(document, {
    Scalar(position, node) {
      if (typeof node.value !== 'string') return;
      if (needsQuotes(node.value, position === 'key') || (!blockQuote && node.value.includes('\n')))
        node.type = 'QUOTE_DOUBLE';
    },
  });
  return document
    .toString({ indentSeq: false, lineWidth: 0, doubleQuotedAsJSON: true, blockQuote })
    .replace(UNPRINTABLE, (char) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`);
}

function needsQuotes(text: string, isKey: boolean): boolean {
  if (text.search(UNPRINTABLE) >= 0 || text === '<<' || text.startsWith('---')) return true;
  // Parsers disagree about block scalars that start or end with blanks.
  if (text.includes('\n'))
    return isKey || /^\s/.test(text) || /[ \t]/.test(text.slice(text.trimEnd().length));
  return plainValue(text) !== text;
}
