// Collects the pages by following links from the index. Each link is checked, and changed to its address on the site.
import { posix } from 'node:path';
import { filesUnder } from '../setup/tree.mjs';
import { markdown, textOf } from './markdown.mjs';
import { exists, INDEX, isImage, REFERENCE_INDEX, readSource, urlOf } from './sources.mjs';

const EXTERNAL = /^([a-z][\w+.-]*:|\/\/)/i;

/**
 * Returns the `pages` by path, the `files` to copy, and the `problems`. A page's `parent` is the overview of its folder,
 * if an index lists one, and otherwise the first page that links to it.
 */
export function collectPages(root, generated) {
  const pages = new Map();
  const files = new Set();
  const listed = new Set();
  const problems = [];
  const add = (path, parent) => {
    const source = generated.has(path) ? { text: generated.get(path) } : readSource(root, path);
    pages.set(path, { ...parse(path, source.text), download: source.download, parent });
    if (source.download) files.add(path);
  };
  const follow = (page, token) => {
    const href = token.attrGet(attributeOf(token));
    if (EXTERNAL.test(href)) return token.type === 'image' ? 'an image must be in the repository' : undefined;
    const [file, anchor] = href.split('#').map(decodeURIComponent);
    const path = file
      ? posix.join(file.startsWith('/') ? '.' : posix.dirname(page.path), file, '.')
      : page.path;
    if (!generated.has(path) && !exists(root, path)) return 'no such file';
    if (isImage(path)) files.add(path);
    else if (!pages.has(path)) add(path, page);
    if (anchor && !pages.get(path)?.headings.some(({ id }) => id === anchor)) return 'no such heading';
    token.meta = { path };
    if ([INDEX, REFERENCE_INDEX].includes(page.path) && file) listed.add(path);
    if (file)
      token.attrSet(attributeOf(token), encodeURI(`${page.base}${urlOf(path)}${anchor ? `#${anchor}` : ''}`));
  };
  for (const path of [INDEX, ...generated.keys()]) add(path);
  for (const page of pages.values()) {
    for (const token of page.tokens.flatMap(({ children }) => children ?? []).filter(attributeOf)) {
      const problem = follow(page, token);
      if (problem)
        problems.push(`${page.path}: broken link to ${token.attrGet(attributeOf(token))}: ${problem}`);
    }
  }
  for (const page of pages.values()) {
    const folder = posix.dirname(page.path);
    const overview = pages.get(`${folder}.md`) ?? pages.get(`${folder}/README.md`);
    if (listed.has(overview?.path) && overview !== page && page.path !== INDEX) page.parent = overview;
  }
  for (const path of filesUnder(root, 'docs'))
    if (path.endsWith('.md') && !pages.has(path)) problems.push(`${path}: no link leads here from ${INDEX}`);
  return { pages, files, problems };
}

const attributeOf = ({ type }) => ({ link_open: 'href', image: 'src' })[type];

function parse(path, text) {
  const tokens = markdown.parse(text, {});
  const headings = tokens.flatMap((token, index) =>
    token.type === 'heading_open'
      ? { tag: token.tag, id: token.attrGet('id'), text: textOf(tokens[index + 1]) }
      : [],
  );
  const url = urlOf(path);
  // Every address is relative, so the site works from a folder and under any path of a server.
  const base = '../'.repeat(url.split('/').length - 1);
  return { path, url, base, tokens, headings, title: headings[0]?.text ?? path };
}
