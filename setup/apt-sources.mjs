// Parses apt source files, in one-line or deb822 format, and rewrites the sources of this Debian release for another
// suite. Pure: it reads no files and runs nothing.

/**
 * Returns the sources for `codename` rewritten to `suite`, or an empty string if there are none. `files` are `{name,
 * text}`. Third-party sources with the same codename are included too; apt skips those that lack the suite.
 */
export function sourcesOf({ files, codename, suite }) {
  const all = files.flatMap(({ name, text }) =>
    name.endsWith('.sources') ? stanzasIn(text) : linesIn(text),
  );
  const named = all.filter((fields) => {
    const has = (field, word) => (fields[field] || '').split(/\s+/).includes(word);
    return (
      has('types', 'deb') && has('suites', codename) && has('components', 'main') && !has('enabled', 'no')
    );
  });
  return [...new Set(named.map((fields) => stanza(fields, suite)))].join('\n');
}

function stanza(fields, suite) {
  const lines = ['Types: deb', `URIs: ${fields.uris}`, `Suites: ${suite}`, 'Components: main'];
  // The key may be inline, in continuation lines.
  if (fields['signed-by']) lines.push(`Signed-By: ${fields['signed-by']}`);
  if (fields.trusted) lines.push(`Trusted: ${fields.trusted}`);
  return `${lines.join('\n')}\n`;
}

function stanzasIn(text) {
  const blocks = text.replace(/^#.*\n?/gm, '').split(/\n\s*\n/);
  return blocks.map((block) => {
    const fields = [...block.matchAll(/^([A-Za-z-]+):[ \t]*(.*(?:\n[ \t].*)*)/gm)];
    return Object.fromEntries(fields.map(([, name, value]) => [name.toLowerCase(), value.trimEnd()]));
  });
}

/** Parses the one-line format: `deb [signed-by=FILE] URI SUITE COMPONENT…` */
function linesIn(text) {
  const lines = [
    ...text.matchAll(/^[ \t]*deb[ \t]+(?:\[([^\]]*)\][ \t]+)?(\S+)[ \t]+(\S+)[ \t]+([^#\n]*)/gm),
  ];
  return lines.map(([, options = '', uris, suites, components]) => {
    const given = options.split(/\s+/).map((option) => option.split('='));
    return { ...Object.fromEntries(given), types: 'deb', uris, suites, components };
  });
}
