// Builds the search index, with one entry for each section of a page. It is a script, because a page that was opened
// from a folder may not fetch a file.
import MiniSearch from 'minisearch';
import { isDiagram, textOf } from './markdown.mjs';

const OPTIONS = {
  fields: ['title', 'heading', 'text'],
  storeFields: ['url', 'title', 'heading', 'text', 'section', 'weight'],
};

const SUPPORTING = /\/Supporting-types\//;

/** The first match scales a page's score, so that a guide comes before a type of the same name. */
const WEIGHTS = [
  [SUPPORTING, 0.2],
  [/^docs\/api\/.*\/functions\//, 1],
  [/^docs\/(api\/|decisions\/|(reference\/)?README)/, 0.4],
  [/^docs\/(guides|operations)\//, 1.3],
  [/^docs\/|^README/, 1],
  [/./, 0.4],
];

export function searchScript(pages) {
  const index = new MiniSearch(OPTIONS);
  index.addAll(pages.flatMap(entriesOf).map((entry, id) => ({ id, ...entry })));
  const json = JSON.stringify(JSON.stringify(index));
  return `window.searchIndex = MiniSearch.loadJSON(${json}, ${JSON.stringify(OPTIONS)});\n`;
}

function entriesOf({ path, url, title, section, tokens, download }) {
  const [, weight] = WEIGHTS.find(([pattern]) => pattern.test(path));
  const entries = [{ url, heading: title, text: '' }];
  const start = tokens.findIndex(({ type }) => type === 'heading_close');
  // Source files and supporting types are found by their names only.
  const body = download || SUPPORTING.test(path) ? [] : tokens.slice(start + 1);
  for (const [index, token] of body.entries()) {
    const opening = body[index - 1];
    if (opening?.type === 'heading_open' && ['h2', 'h3'].includes(opening.tag))
      entries.push({ url: `${url}#${opening.attrGet('id')}`, heading: textOf(token), text: '' });
    else if (token.content && !isDiagram(token))
      entries.at(-1).text += `${textOf(token).replace(/\s+/g, ' ')} `;
  }
  return entries
    .filter(({ text }, index) => text || index === 0)
    .map((entry) => ({ ...entry, title, section, weight }));
}
