// The rule of the search box.

/** Whether each word of the search is part of one of the texts, in any case. */
export function hasWords(search: string | undefined, texts: readonly (string | undefined)[]): boolean {
  const text = texts.join(' ').toLowerCase();
  return (search ?? '')
    .toLowerCase()
    .split(/\s+/)
    .every((word) => text.includes(word));
}
