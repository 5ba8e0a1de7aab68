// The body of a backup that holds streams: a series of frames, which are written and read one at a time. Each is
// encrypted by itself, and bound to its file and offset. docs/reference/backups.md specifies the format.
import { createCipheriv, createDecipheriv, createHash, randomBytes } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';

export const CIPHER = 'aes-256-gcm';
export const NONCE_BYTES = 12;
export const TAG_BYTES = 16;
export const CHECKSUM_BYTES = 32;
const LENGTH_BYTES = 4;
const OFFSET_BYTES = 8;
const MAX_CONTENT_BYTES = 131_072;

export type Chunks = AsyncIterable<Uint8Array> | Iterable<Uint8Array>;

/** The offsets of consecutive frames in the file. */
export interface Segment {
  readonly start: number;
  readonly end: number;
}

function encodeOffset(offset: number): Buffer {
  const bytes = Buffer.alloc(OFFSET_BYTES);
  bytes.writeBigUInt64BE(BigInt(offset));
  return bytes;
}

export class FrameWriter {
  readonly #file: FileHandle;
  readonly #header: Buffer;
  readonly #key: Buffer | undefined;
  #hash = createHash('sha256');
  #offset = 0;

  constructor(file: FileHandle, header: Buffer, key: Buffer | undefined) {
    this.#file = file;
    this.#header = header;
    this.#key = key;
  }

  /** If `chunks` fails, the file is as it was before. */
  async append(chunks: Chunks): Promise<Segment> {
    if (this.#offset === 0) await this.#write(this.#header);
    const [start, hash] = [this.#offset, this.#hash.copy()];
    try {
      for await (const chunk of chunks)
        for (let at = 0; at < chunk.length; at += MAX_CONTENT_BYTES)
          await this.#write(this.#frame(chunk.subarray(at, at + MAX_CONTENT_BYTES)));
      return { start, end: this.#offset };
    } catch (error) {
      [this.#offset, this.#hash] = [start, hash];
      await this.#file.truncate(start);
      throw error;
    }
  }

  async finish(index: object): Promise<void> {
    const { start } = await this.append([Buffer.from(JSON.stringify(index))]);
    await this.#write(encodeOffset(start));
    await this.#write(this.#hash.copy().digest());
  }

  #frame(content: Uint8Array): Buffer {
    let parts = [content];
    if (this.#key) {
      const nonce = randomBytes(NONCE_BYTES);
      const cipher = createCipheriv(CIPHER, this.#key, nonce);
      cipher.setAAD(Buffer.concat([this.#header, encodeOffset(this.#offset)]));
      parts = [nonce, cipher.update(content), cipher.final(), cipher.getAuthTag()];
    }
    const frame = Buffer.concat([Buffer.alloc(LENGTH_BYTES), ...parts]);
    frame.writeUInt32BE(frame.length - LENGTH_BYTES);
    return frame;
  }

  async #write(bytes: Buffer): Promise<void> {
    for (let at = 0; at < bytes.length; )
      at += (await this.#file.write(bytes, at, bytes.length - at, this.#offset + at)).bytesWritten;
    this.#hash.update(bytes);
    this.#offset += bytes.length;
  }
}

export class FrameReader {
  readonly #path: string;
  readonly #header: Buffer;
  readonly #key: Buffer | undefined;

  constructor(path: string, header: Buffer, key: Buffer | undefined) {
    this.#path = path;
    this.#header = header;
    this.#key = key;
  }

  async index(): Promise<unknown> {
    await using file = await open(this.#path);
    const end = (await file.stat()).size - CHECKSUM_BYTES - OFFSET_BYTES;
    const start = Number((await readAt(file, end, OFFSET_BYTES)).readBigUInt64BE());
    return JSON.parse((await this.whole({ start, end })).toString());
  }

  async whole(segment: Segment): Promise<Buffer> {
    const parts: Buffer[] = [];
    for await (const part of this.read(segment)) parts.push(part);
    return Buffer.concat(parts);
  }

  async *read({ start, end }: Segment): AsyncGenerator<Buffer> {
    await using file = await open(this.#path);
    // The header has a random ID.
    if (!this.#header.equals(await readAt(file, 0, this.#header.length)))
      throw new Error(`${this.#path} was replaced while it was read`);
    for (let at = start; at < end; ) {
      const length = (await readAt(file, at, LENGTH_BYTES)).readUInt32BE();
      if (length > NONCE_BYTES + MAX_CONTENT_BYTES + TAG_BYTES) throw new Error('its contents are malformed');
      yield this.#content(await readAt(file, at + LENGTH_BYTES, length), at);
      at += LENGTH_BYTES + length;
    }
  }

  #content(frame: Buffer, offset: number): Buffer {
    if (!this.#key) return frame;
    const decipher = createDecipheriv(CIPHER, this.#key, frame.subarray(0, NONCE_BYTES), {
      authTagLength: TAG_BYTES,
    });
    decipher
      .setAAD(Buffer.concat([this.#header, encodeOffset(offset)]))
      .setAuthTag(frame.subarray(-TAG_BYTES));
    return Buffer.concat([decipher.update(frame.subarray(NONCE_BYTES, -TAG_BYTES)), decipher.final()]);
  }
}

/** Resolves to the header line of a backup of any format, if the file's checksum matches. */
export async function verifiedHeader(path: string): Promise<Buffer> {
  await using file = await open(path);
  const end = (await file.stat()).size - CHECKSUM_BYTES;
  const hash = createHash('sha256');
  const partAt = (at: number) => readAt(file, at, Math.min(MAX_CONTENT_BYTES, end - at));
  for (let at = 0; at < end; at += MAX_CONTENT_BYTES) hash.update(await partAt(at));
  if (end <= 0 || !hash.digest().equals(await readAt(file, end, CHECKSUM_BYTES)))
    throw new Error('its checksum does not match, so it is truncated or damaged');
  const first = await partAt(0);
  return first.subarray(0, first.indexOf('\n') + 1);
}

async function readAt(file: FileHandle, offset: number, length: number): Promise<Buffer> {
  const { buffer, bytesRead } = await file.read(Buffer.allocUnsafe(length), 0, length, offset);
  if (bytesRead < length) throw new Error('its contents are malformed');
  return buffer;
}
