// Derives the navigation from the index. A second-level heading starts a section, and a table row whose first cell has
// no link starts a group. A page appears where a section first links to it. The reference has its own index, whose
// groups continue the section that links to it.
import { textOf } from './markdown.mjs';
import { API, INDEX, REFERENCE_INDEX } from './sources.mjs';

/** Returns sections of groups of links. */
export function navigationOf(pages) {
  const sections = [...indexSections(pages), ...apiSections(pages)];
  for (const section of sections) section.groups = section.groups.filter(({ links }) => links.length > 0);
  return sections;
}

function indexSections(pages) {
  const sections = [];
  const listed = new Set([INDEX]);
  const read = ({ tokens }) => {
    for (const [index, token] of tokens.entries()) {
      if (token.type !== 'inline') continue;
      const opening = tokens[index - 1];
      const text = textOf(token);
      if (opening.tag === 'h2')
        sections.push({ text, url: `index.html#${opening.attrGet('id')}`, groups: [{ links: [] }] });
      const groups = sections.at(-1)?.groups;
      if (!groups || !['p', 'td'].includes(opening.tag)) continue;
      const links = linksOf(token, pages);
      if (tokens[index - 2].type === 'tr_open' && links.length === 0) groups.push({ text, links: [] });
      for (const link of links) {
        if (!listed.has(link.path)) groups.at(-1).links.push(link);
        listed.add(link.path);
      }
      if (links.some(({ path }) => path === REFERENCE_INDEX)) read(pages.get(REFERENCE_INDEX));
    }
  };
  read(pages.get(INDEX));
  return sections;
}

function apiSections(pages) {
  const index = pages.get(`${API}README.md`);
  if (!index) return [];
  const overview = { text: 'Entry points', path: index.path, url: index.url };
  const links = [overview, ...index.tokens.flatMap((token) => linksOf(token, pages))];
  return [{ text: index.title, url: index.url, groups: [{ links }] }];
}

function linksOf({ children }, pages) {
  return (children ?? []).flatMap((token, start) => {
    const page = pages.get(token.meta?.path);
    if (!page) return [];
    const end = children.findIndex(({ type }, index) => index > start && type === 'link_close');
    return { text: children.slice(start, end).map(textOf).join(''), path: page.path, url: page.url };
  });
}

/** The page's section and neighbours. A page that is not listed has the section of its parent. */
export function placeOf(page, sections) {
  for (const section of sections) {
    const links = section.groups.flatMap((group) => group.links);
    const index = links.findIndex(({ path }) => path === page.path);
    if (index >= 0) return { section: section.text, previous: links[index - 1], next: links[index + 1] };
  }
  if (page.path.startsWith(API)) return { section: sections.at(-1).text };
  return { section: page.parent && placeOf(page.parent, sections).section };
}
