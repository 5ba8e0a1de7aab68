// Maps a path of the repository to a page: its address on the site, and its Markdown. A folder becomes a list of its
// files, and a source file becomes a code block, so a reader needs no checkout.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join, posix } from 'node:path';

export const INDEX = 'docs/README.md';
export const REFERENCE_INDEX = 'docs/reference/README.md';
export const API = 'docs/api/';

const UNLISTED = /^(\.|node_modules$|dist$|out$)/;

export const isImage = (path) => /\.(png|jpe?g|gif|svg|webp)$/.test(path);

/** The address of a file's unchanged copy. */
export const copyUrlOf = (path) => `files/${path}`;

export function urlOf(path) {
  if (isImage(path)) return copyUrlOf(path);
  const name = path.replace(/(^|\/)README\.md$/, '$1index').replace(/\.md$/, '');
  if (!path.startsWith('docs/')) return `repository/${name}.html`;
  // A folder's list must not take the address of the page with the same name.
  return `${name.slice('docs/'.length)}${path.endsWith('.md') ? '' : '.files'}.html`;
}

export const exists = (root, path) => !/^\.\.(\/|$)/.test(path) && existsSync(join(root, path));

/** Returns the page's `text`, and for a source file the address of its `download`. */
export function readSource(root, path) {
  const file = join(root, path);
  const name = posix.basename(path);
  if (statSync(file).isDirectory()) {
    const entries = readdirSync(file, { withFileTypes: true }).filter((one) => !UNLISTED.test(one.name));
    const items = entries.map(
      (one) => `- [\`${one.name}${one.isDirectory() ? '/' : ''}\`](<${name}/${one.name}>)`,
    );
    return { text: `# ${path}/\n\n${items.join('\n')}\n` };
  }
  const content = readFileSync(file, 'utf8');
  if (path.endsWith('.md')) return { text: content };
  const fence = '`'.repeat(Math.max(2, ...(content.match(/`+/g) ?? []).map((run) => run.length)) + 1);
  const siblings = path.startsWith('examples/') ? '[Other files in this folder](.)' : '';
  return {
    text: `# ${path}\n\n${siblings}\n\n${fence}${posix.extname(name).slice(1)}\n${content.trimEnd()}\n${fence}\n`,
    download: copyUrlOf(path),
  };
}
