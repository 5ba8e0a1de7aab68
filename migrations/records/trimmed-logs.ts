// The trims of 0.5.0 move the first slot of a log, and leave its first position as it is.

interface Run {
  readonly position: number;
  readonly slot: number;
  readonly parts?: { readonly slot: number };
}

/** The oldest position whose slot is `firstSlot` or later. `read` gives the value in a slot. */
export async function firstKeptPosition(
  { first, last, runs }: { readonly first: number; readonly last: number; readonly runs: readonly Run[] },
  firstSlot: number,
  read: (slot: number) => unknown,
): Promise<number> {
  for (let end = last + 1; ; ) {
    const at = runs.findLastIndex(({ slot }) => slot <= firstSlot);
    const { position, slot, parts } = runs[at]!;
    end = Math.min(end, runs[at + 1]?.position ?? end);
    if (!parts) return Math.max(first, Math.min(end, position + firstSlot - slot));
    if (parts.slot < firstSlot) return end;
    runs = (await read(parts.slot)) as Run[];
  }
}
