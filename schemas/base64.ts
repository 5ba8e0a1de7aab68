// Base64 values of ConfigMaps and Secrets: standard alphabet, padded, line breaks ignored. The canonical form is
// stored. An invalid value is rejected with the offset of the error, and is never quoted in part.
import { ScalarShape } from './shape.ts';

/** The offset of the first invalid character, or undefined. */
function invalidOffsetOf(text: string): number | undefined {
  const wrong = /[^A-Za-z0-9+/\r\n]/.exec(text.replace(/(=[\r\n]*){1,2}$/, ''));
  if (wrong) return wrong.index;
  return text.replace(/[\r\n]/g, '').length % 4 === 0 ? undefined : text.length;
}

export const base64 = new ScalarShape<string>({
  name: 'Base64',
  type: 'string',
  format: 'byte',
  zero: '',
  read: (value, path, findings) => {
    if (typeof value !== 'string') {
      findings.wrongType(path, value, 'must be a string in base64');
      return '';
    }
    // Node converts much faster than a pattern matches, and nearly every value is canonical.
    const canonical = Buffer.from(value, 'base64').toString('base64');
    if (canonical === value) return value;
    const offset = invalidOffsetOf(value);
    if (offset === undefined) return canonical;
    findings.wrongType(path, value, `illegal base64 data at input byte ${offset}`);
    return '';
  },
});

/** The decoded size of a canonical base64 string, in bytes. */
export function bytesOfBase64(text: string): number {
  const padding = text.endsWith('==') ? 2 : text.endsWith('=') ? 1 : 0;
  return (text.length / 4) * 3 - padding;
}

export function toBase64(bytes: Uint8Array | string): string {
  return Buffer.from(bytes as string).toString('base64');
}

export function fromBase64(text: string): Uint8Array {
  return Buffer.from(text, 'base64');
}
