// A file name on Linux is bytes, which need not be UTF-8. A raw name holds each byte as one Latin-1 character, so that
// different names stay different.

const NOT_ASCII = /[\x80-\xff]/;

export function toRaw(text: string): string {
  return Buffer.from(text).toString('latin1');
}

/** Bytes that are not UTF-8 become U+FFFD. */
export function toText(raw: string): string {
  return Buffer.from(raw, 'latin1').toString();
}

/** The argument for a function of `node:fs`. Systems other than Linux accept only Unicode names. */
export function toPath(raw: string): string | Buffer {
  if (!NOT_ASCII.test(raw)) return raw;
  return process.platform === 'linux' ? Buffer.from(raw, 'latin1') : toText(raw);
}
