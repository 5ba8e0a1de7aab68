// The frame of a JUnit file.

/** XML 1.0 cannot represent most control characters, even escaped. */
export function escaped(text: string): string {
  return text
    .replace(/[^\t\n\r\u0020-\ud7ff\ue000-\ufffd\u{10000}-\u{10ffff}]/gu, '\ufffd')
    .replace(/[&<>"]/g, (character) => `&#${character.charCodeAt(0)};`);
}

/** One suite. `totals` are its attributes, and `elements` its children, both as XML. */
export function junitDocument(
  name: string,
  totals: string,
  elements: readonly string[],
  warnings: readonly string[],
): string {
  return [
    '<?xml version="1.0" encoding="UTF-8"?>',
    `<testsuites ${totals}>`,
    `  <testsuite name="${escaped(name)}" ${totals}>`,
    ...elements,
    `    <system-err>${escaped(warnings.join('\n'))}</system-err>`,
    '  </testsuite>',
    '</testsuites>\n',
  ].join('\n');
}
