// Checks that relative links in the documentation point to existing files and headings, and that no page is orphaned.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';

const ROOT = resolve(import.meta.dirname, '../..');

const pathsUnder = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path));

const PAGES = [
  ...readdirSync(ROOT),
  'bench/README.md',
  'specs/README.md',
  ...['docs', 'actors', 'drivers', 'migrations', 'examples'].flatMap(pathsUnder),
].filter((path) => path.endsWith('.md'));

function proseOf(page: string): string {
  return readFileSync(join(ROOT, page), 'utf8').replace(/^ *```[\s\S]*?^ *```/gm, '');
}

/** The anchors that GitHub derives from a page's headings. */
function anchorsOf(page: string): string[] {
  const headings = proseOf(page).match(/(?<=^#+ ).*/gm) ?? [];
  return headings.map((heading) =>
    heading
      .toLowerCase()
      .replace(/[^\w -]/g, '')
      .replaceAll(' ', '-'),
  );
}

const LINKS = PAGES.flatMap((page) =>
  [...proseOf(page).matchAll(/\]\((?!\w+:)([^)#]*)(?:#([^)]*))?\)/g)].map(([, path, anchor]) => ({
    page,
    target: path ? join(dirname(page), path) : page,
    anchor,
  })),
);

test('every link points to an existing file and heading', () => {
  expect(LINKS).toContainEqual({ page: 'README.md', target: 'docs/guides/nats.md', anchor: 'connect' });
  const broken = LINKS.filter(
    ({ target, anchor }) =>
      !existsSync(join(ROOT, target)) || (anchor && !anchorsOf(target).includes(anchor)),
  );
  expect(broken).toEqual([]);
});

test('every page under docs is reachable from the README', () => {
  const reached = new Set(['README.md']);
  for (const from of reached) for (const { page, target } of LINKS) if (page === from) reached.add(target);
  const orphans = PAGES.filter(
    (page) => page.startsWith('docs') && !reached.has(page) && !reached.has(dirname(page)),
  );
  expect(orphans).toEqual([]);
});

test('the two indexes list every guide, operations page and reference page', () => {
  const linksOf = (index: string) => LINKS.filter(({ page }) => page === index).map(({ target }) => target);
  const listed = [...linksOf('docs/README.md'), ...linksOf('docs/reference/README.md')];
  expect(listed).toContain('docs/reference/README.md');
  const pages = PAGES.filter((page) =>
    /^docs\/((guides|operations|reference)\/)?(?!README)[^/]+$/.test(page),
  );
  expect(pages).toContain('docs/guides/nats.md');
  expect(pages.filter((page) => !listed.includes(page))).toEqual([]);
});

test('the index fits two screens', () => {
  const index = proseOf('docs/README.md');
  expect(index.split('\n').length).toBeLessThanOrEqual(80);
  expect(index.split(/\s+/).length).toBeLessThan(600);
});

test('the list of decisions has every decision under its title', () => {
  const list = proseOf('docs/decisions/README.md');
  const decisions = PAGES.filter((page) => /^docs\/decisions\/\d/.test(page));
  expect(decisions).toContain('docs/decisions/0095-presence.md');
  const links = decisions.map((page) => `[${proseOf(page).match(/^# \d+: (.*)/)?.[1]}](${basename(page)})`);
  expect(links.filter((link) => !list.includes(link))).toEqual([]);
});
