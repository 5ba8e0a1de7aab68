// SPDY/3 header blocks: length-prefixed names and values, in one deflate stream per direction of a connection. Outgoing
// blocks are stored uncompressed, which every inflater accepts, so only the checksum of the shared dictionary is
// needed. Each incoming block ends on a byte boundary, so it can be inflated separately, with the previous output as
// its dictionary.
import { constants, inflateRawSync } from 'node:zlib';
import { DICTIONARY } from './dictionary.ts';

/** The zlib header: deflate with a 32 KiB window and a preset dictionary, then the checksum of SPDY/3's dictionary. */
const ZLIB_HEAD = Buffer.from([0x78, 0xbb, 0xe3, 0xc6, 0xa7, 0xc2]);
/** An empty stored block, which makes the peer's inflater flush its output. */
const FLUSH = Buffer.from([0, 0, 0, 0xff, 0xff]);
const WINDOW_BYTES = 32 * 1024;
const MAX_BLOCK_BYTES = 64 * 1024;

/** Names in lower case. */
export type SpdyHeaders = Readonly<Record<string, string>>;

export class SpdyError extends Error {
  override readonly name = 'SpdyError';
}

/** Encodes the outgoing header blocks of a connection. */
export class HeaderWriter {
  private isFirst = true;

  block(headers: SpdyHeaders): Buffer {
    const head = this.isFirst ? [ZLIB_HEAD] : [];
    this.isFirst = false;
    return Buffer.concat([...head, stored(plainBlock(headers)), FLUSH]);
  }
}

/** Decodes the incoming header blocks of a connection. Every block must be read, in order. */
export class HeaderReader {
  private dictionary: Buffer = DICTIONARY;
  private isFirst = true;

  /** Errors: {@link SpdyError}, after which the reader is unusable. */
  read(block: Buffer): SpdyHeaders {
    let bytes = block;
    if (this.isFirst) {
      if (!bytes.subarray(2, ZLIB_HEAD.length).equals(ZLIB_HEAD.subarray(2))) {
        throw new SpdyError('the headers are not compressed with the dictionary of SPDY/3');
      }
      bytes = bytes.subarray(ZLIB_HEAD.length);
      this.isFirst = false;
    }
    const plain = inflated(bytes, this.dictionary);
    this.dictionary = Buffer.concat([this.dictionary, plain]).subarray(-WINDOW_BYTES);
    return headersOf(plain);
  }
}

function inflated(bytes: Buffer, dictionary: Buffer): Buffer {
  const { Z_SYNC_FLUSH: finishFlush } = constants;
  try {
    return inflateRawSync(bytes, { dictionary, finishFlush, maxOutputLength: MAX_BLOCK_BYTES });
  } catch (cause) {
    throw new SpdyError('cannot decompress the received headers', { cause });
  }
}

function headersOf(plain: Buffer): SpdyHeaders {
  let at = 0;
  const uint = () => {
    if (at + 4 > plain.length) throw new SpdyError('a header block is truncated');
    at += 4;
    return plain.readUInt32BE(at - 4);
  };
  const text = () => {
    const length = uint();
    if (length > plain.length - at) throw new SpdyError('a header block is truncated');
    at += length;
    return plain.toString('utf8', at - length, at);
  };
  const headers: [string, string][] = [];
  for (let left = uint(); left > 0; left -= 1) headers.push([text().toLowerCase(), text()]);
  return Object.fromEntries(headers);
}

function plainBlock(headers: SpdyHeaders): Buffer {
  const entries = Object.entries(headers);
  const texts = entries.flat().flatMap((text) => {
    const bytes = Buffer.from(text);
    return [uint32(bytes.length), bytes];
  });
  return Buffer.concat([uint32(entries.length), ...texts]);
}

function stored(bytes: Buffer): Buffer {
  const head = Buffer.alloc(5);
  head.writeUInt16LE(bytes.length, 1);
  head.writeUInt16LE(~bytes.length & 0xffff, 3);
  return Buffer.concat([head, bytes]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
