// Decodes the bytes of a manifest: UTF-8, or UTF-16 with a byte order mark, as kubectl does.
import { isUtf8 } from 'node:buffer';
import { TroupeError } from '../errors.ts';

/** Errors: `BAD_REQUEST`, naming the encoding. kubectl would replace invalid bytes with U+FFFD and store that. */
export function decodeText(bytes: Uint8Array, file: string): string {
  const encodingError = (reason: string) =>
    new TroupeError('BAD_REQUEST', `error parsing ${file}: ${reason}; save it as UTF-8`, {
      details: { file },
    });
  const buffer = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  const start = buffer.toString('hex', 0, 4);
  if (/^(fffe0000|0000feff|000000..|..000000)/.test(start)) throw encodingError('UTF-32 is not supported');
  if (/^(fffe|feff)/.test(start)) {
    try {
      const littleEndian = start.startsWith('fffe') ? buffer : Buffer.from(buffer).swap16();
      return new TextDecoder('utf-16le', { fatal: true }).decode(littleEndian);
    } catch {
      throw encodingError('the text is not valid UTF-16');
    }
  }
  if (/^(00..00..|..00..00)/.test(start)) throw encodingError('the text is UTF-16 without a byte order mark');
  if (isUtf8(buffer)) return new TextDecoder().decode(buffer);
  const lines = buffer.toString('latin1').split('\n');
  const line = lines.findIndex((text) => !isUtf8(Buffer.from(text, 'latin1'))) + 1;
  throw encodingError(`line ${line}: the text is not valid UTF-8 and may be Windows-1252 or Latin-1`);
}
