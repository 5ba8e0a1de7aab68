// Encodes the header of an entry in GNU tar's format. tar-stream cannot write a name that is not UTF-8.

export const BLOCK_BYTES = 512;
const NAME_BYTES = 100;
const TYPES = { file: '0', symlink: '2', directory: '5', longName: 'L', longTarget: 'K' };
const AT = {
  mode: 100,
  uid: 108,
  gid: 116,
  size: 124,
  mtime: 136,
  sum: 148,
  type: 156,
  target: 157,
  magic: 257,
};
const MAGIC = 'ustar  ';
const MAX_OCTAL = 8 ** 11 - 1;

/** `name` and `target` are raw names. */
export interface TarHeader {
  readonly type: keyof typeof TYPES;
  readonly name: string;
  readonly target?: string;
  readonly mode?: number;
  readonly size?: number;
  readonly mtimeMs?: number;
}

/** The zeros that follow `size` bytes of content. */
export function paddingOf(size: number): Buffer {
  return Buffer.allocUnsafe(-size & (BLOCK_BYTES - 1)).fill(0);
}

export function encodeHeader(header: TarHeader): Buffer {
  const block = blockOf(header);
  const before = [...overflowOf('longTarget', header.target), ...overflowOf('longName', header.name)];
  return before.length === 0 ? block : Buffer.concat([...before, block]);
}

/** A name that does not fit into the header precedes it, as an entry of its own. */
function overflowOf(type: TarHeader['type'], name = ''): Buffer[] {
  if (name.length < NAME_BYTES) return [];
  const size = name.length + 1;
  return [
    blockOf({ type, name: '././@LongLink', size }),
    Buffer.from(`${name}\0`, 'latin1'),
    paddingOf(size),
  ];
}

function blockOf({ type, name, target = '', mode = 0, size = 0, mtimeMs = 0 }: TarHeader): Buffer {
  const block = Buffer.allocUnsafe(BLOCK_BYTES).fill(0);
  writeText(block, 0, name);
  writeOctal(block, AT.mode, 7, mode & 0o777);
  writeOctal(block, AT.uid, 7, 0);
  writeOctal(block, AT.gid, 7, 0);
  if (size <= MAX_OCTAL) {
    writeOctal(block, AT.size, 11, size);
  } else {
    // The top bit marks a binary number.
    block[AT.size] = 0x80;
    block.writeBigUInt64BE(BigInt(size), AT.size + 4);
  }
  writeOctal(block, AT.mtime, 11, Math.max(0, Math.floor(mtimeMs / 1_000)));
  writeText(block, AT.type, TYPES[type]);
  writeText(block, AT.target, target);
  writeText(block, AT.magic, MAGIC);
  // The checksum counts its own field as eight spaces.
  let sum = 8 * 0x20;
  for (let at = 0; at < AT.magic + MAGIC.length; at += 1) sum += block[at]!;
  writeOctal(block, AT.sum, 7, sum);
  return block;
}

function writeText(block: Buffer, at: number, raw: string): void {
  const length = Math.min(raw.length, NAME_BYTES);
  for (let index = 0; index < length; index += 1) block[at + index] = raw.charCodeAt(index);
}

function writeOctal(block: Buffer, at: number, digits: number, value: number): void {
  let rest = value;
  for (let index = digits - 1; index >= 0; index -= 1) {
    block[at + index] = 0x30 + (rest & 7);
    rest = Math.floor(rest / 8);
  }
}
