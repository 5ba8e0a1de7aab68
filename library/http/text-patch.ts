// The difference between two JSON texts, found in linear time. It compares the pieces between commas. Pure.
import type { TextPatch } from '../../schemas/custom/page-protocol.ts';

/** A shorter text costs less than its range. */
const MIN_COPY_LENGTH = 16;
/** A copy starts where this many characters match, since a single piece can occur often. */
const ANCHOR_LENGTH = 48;

function endOfPiece(text: string, start: number): number {
  return text.indexOf(',', start) + 1 || text.length;
}

export function textPatch(before: string, after: string): TextPatch {
  const starts = new Map<string, number>();
  for (let at = 0; at < before.length; at = endOfPiece(before, at)) {
    const anchor = before.slice(at, at + ANCHOR_LENGTH);
    if (!starts.has(anchor)) starts.set(anchor, at);
  }
  const patch: TextPatch[number][] = [];
  let done = 0;
  for (let at = 0; at < after.length; at = endOfPiece(after, at)) {
    const from = starts.get(after.slice(at, at + ANCHOR_LENGTH));
    if (from === undefined) continue;
    let back = 0;
    let length = 0;
    while (at - back > done && after[at - back - 1] === before[from - back - 1]) back += 1;
    while (at + length < after.length && after[at + length] === before[from + length]) length += 1;
    if (back + length < MIN_COPY_LENGTH) continue;
    patch.push(after.slice(done, at - back), [from - back, from + length]);
    at += length;
    done = at;
  }
  return [...patch, after.slice(done)].filter((part) => part !== '');
}
