// Suggests what the user meant after a typing error.

/** Text to append to an error about `typed`, in kubectl's form. Empty if no candidate is close. */
export function suggestionText(typed: string, candidates: readonly string[]): string {
  const closest = closestWords(typed, candidates);
  return closest.length > 0 ? `\n\nDid you mean this?\n${closest.map((word) => `\t${word}`).join('\n')}` : '';
}

const MAX_SUGGESTIONS = 5;

/** The candidates with the fewest edits. One that starts with `typed` counts as one edit. */
function closestWords(typed: string, candidates: readonly string[]): string[] {
  const bare = (word: string) => word.replace(/^-+/, '').toLowerCase();
  const text = bare(typed);
  // Two edits turn a short word into many others.
  const maxEdits = text.length > 5 ? 2 : text.length > 2 ? 1 : 0;
  const scored = [...new Set(candidates)].map((word) => {
    const other = bare(word);
    if (other !== text && text.length > 2 && other.startsWith(text)) return { word, edits: 1 };
    return {
      word,
      edits: Math.abs(other.length - text.length) > maxEdits ? Infinity : editsBetween(text, other),
    };
  });
  const fewest = Math.min(maxEdits, ...scored.map(({ edits }) => edits));
  return scored.flatMap(({ word, edits }) => (edits === fewest ? [word] : [])).slice(0, MAX_SUGGESTIONS);
}

/** Counts insertions, deletions, substitutions and swaps of adjacent characters. */
function editsBetween(from: string, to: string): number {
  const rows = [Array.from({ length: to.length + 1 }, (_, column) => column)];
  for (let i = 1; i <= from.length; i++) {
    const [above, row] = [rows[i - 1]!, [i]];
    for (let j = 1; j <= to.length; j++) {
      const isSwap = i > 1 && j > 1 && from[i - 1] === to[j - 2] && from[i - 2] === to[j - 1];
      const substituted = above[j - 1]! + (from[i - 1] === to[j - 1] ? 0 : 1);
      row[j] = Math.min(
        above[j]! + 1,
        row[j - 1]! + 1,
        substituted,
        isSwap ? rows[i - 2]![j - 2]! + 1 : Infinity,
      );
    }
    rows.push(row);
  }
  return rows[from.length]![to.length]!;
}
