// Bounds the output of a container for a report.

/** The last lines that fit. No line is cut, because a part of a Secret's value would not be redacted. */
export function lastLines(text: string, maxLength: number): string {
  const kept: string[] = [];
  let length = 0;
  for (const whole of text.trimEnd().split('\n').reverse()) {
    const line = whole.length < maxLength ? whole : `(a line of ${whole.length} characters)`;
    length += line.length + 1;
    if (length > maxLength) break;
    kept.push(line);
  }
  return kept.reverse().join('\n');
}
