// Keeps control characters in users' text from reaching the terminal.
import type { Output } from '../../daemon/reporting.ts';
import type { Io } from '../io.ts';

/** Clears a progress line. It is bytes, so that {@link withPrintableOutput} does not escape it. */
export const CLEAR_LINE: Uint8Array = Buffer.from('\r\x1b[K');

/**
 * Shows control characters other than tab and line feed in the form `^[`. DEL and the C1 controls, which JSON leaves
 * unescaped in strings, take the form `\u009b`, so that printed JSON keeps its value.
 */
export function printable(text: string): string {
  return text.replace(/[^\P{Cc}\n\t]/gu, (character) => {
    const code = character.charCodeAt(0);
    return code < 0x20 ? `^${String.fromCharCode(code + 64)}` : `\\u00${code.toString(16)}`;
  });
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
