// Keeps control characters in users' text from reaching the terminal.
import type { Output } from '../../daemon/reporting.ts';
import type { Io } from '../io.ts';

/** Clears a progress line. It is bytes, so that {@link withPrintableOutput} does not escape it. */
export const CLEAR_LINE: Uint8Array = Buffer.from('\r\x1b[K');

const UNPRINTABLE = /[^\P{Cc}\n\t]|[\p{Bidi_Control}\u2028\u2029]/gu;

/**
 * Shows control characters other than tab and line feed in the form `^[`. Those that JSON leaves unescaped in strings
 * take the form `\u009b`, so that printed JSON keeps its value: DEL, the C1 and bidirectional controls, and the line
 * and paragraph separators.
 */
export function printable(text: string): string {
  return text.replace(UNPRINTABLE, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x20 ? `^${String.fromCharCode(code + 64)}` : `\\u${code.toString(16).padStart(4, '0')}`;
  });
}

/** Also shows a line feed as `\n`, so that users' text cannot add a line. */
export function printableLine(text: string): string {
  return printable(text).replaceAll('\n', '\\n');
}

/** Strings are made printable. Bytes are written as they are: they are the streams of containers. */
export function withPrintableOutput(io: Io): Io {
  const filtered = (output: Output): Output => ({
    isTty: output.isTty,
    write: (text) => output.write(typeof text === 'string' ? printable(text) : text),
    drained: () => output.drained(),
  });
  return { ...io, stdout: filtered(io.stdout), stderr: filtered(io.stderr) };
}
