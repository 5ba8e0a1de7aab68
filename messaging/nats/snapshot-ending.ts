// Tells whether a stream's snapshot is complete. If nats-server fails to read a message or a consumer, it closes the
// archive early, and can still end the transfer with a success status. Only the last bytes of the archive show that.
//
// The archive is compressed with S2, whose blocks are independent, so only the last two are kept and decoded.

const FRAME_HEADER_BYTES = 4;
const CHECKSUM_BYTES = 4;
const [COMPRESSED, UNCOMPRESSED] = [0, 1];
/** A tar archive ends with zeros, and so does the end marker of the archives of nats-server 2.15. */
const END = Buffer.alloc(5);
/** The last file of a failed tar archive. Its header is followed by one block of text and two empty blocks. */
const ERROR_FILE = Buffer.from('errors.txt\0');
const ERROR_FILE_OFFSET = -4 * 512;

export class SnapshotEnding {
  #frames: Buffer[] = [];
  #partial: Buffer = Buffer.alloc(0);

  add(chunk: Uint8Array): void {
    let bytes = Buffer.concat([this.#partial, chunk]);
    while (bytes.length >= FRAME_HEADER_BYTES) {
      const end = FRAME_HEADER_BYTES + bytes.readUIntLE(1, 3);
      if (bytes.length < end) break;
      if (bytes[0] === COMPRESSED || bytes[0] === UNCOMPRESSED)
        this.#frames = [...this.#frames.slice(-1), bytes.subarray(0, end)];
      bytes = bytes.subarray(end);
    }
    this.#partial = bytes;
  }

  get isComplete(): boolean {
    if (this.#partial.length > 0) return false;
    const tail = Buffer.concat(
      this.#frames.map((frame) => {
        const block = frame.subarray(FRAME_HEADER_BYTES + CHECKSUM_BYTES);
        return frame[0] === COMPRESSED ? decompress(block) : block;
      }),
    );
    const lastFile = tail.subarray(ERROR_FILE_OFFSET).subarray(0, ERROR_FILE.length);
    return tail.subarray(-END.length).equals(END) && !lastFile.equals(ERROR_FILE);
  }
}

/** An S2 block is a Snappy block in which a short copy with offset 0 repeats the previous offset. */
function decompress(block: Buffer): Buffer {
  let at = 0;
  const read = (bytes: number) => {
    at += bytes;
    return block.readUIntLE(at - bytes, bytes);
  };
  let size = 0;
  for (let shift = 0, byte = 0x80; byte & 0x80; shift += 7) {
    byte = read(1);
    size |= (byte & 0x7f) << shift;
  }
  const output = Buffer.alloc(size);
  for (let written = 0, offset = 0; at < block.length; ) {
    const tag = read(1);
    const [kind, code] = [tag & 3, tag >> 2];
    let length = code + 1;
    if (kind === 0) {
      if (code >= 60) length = read(code - 59) + 1;
      written += block.copy(output, written, at, at + length);
      at += length;
      continue;
    }
    if (kind === 1) {
      const near = ((code >> 3) << 8) | read(1);
      const extraBytes = near === 0 ? (code & 7) - 4 : 0;
      length = 4 + (extraBytes > 0 ? read(extraBytes) + [4, 256, 65_536][extraBytes - 1]! : code & 7);
      offset = near || offset;
    } else offset = read(kind === 2 ? 2 : 4);
    for (const end = written + length; written < end; written += 1)
      output[written] = output[written - offset]!;
  }
  return output;
}
