// Builds the site with Eleventy. A page's text is passed as data, so no template engine interprets its {{ }}.
import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import Eleventy from '@11ty/eleventy';
import { SetupProblem } from '../setup/run.mjs';
import { drawDiagrams } from './diagrams.mjs';
import { markdown } from './markdown.mjs';
import { navigationOf, placeOf } from './navigation.mjs';
import { collectPages } from './pages.mjs';
import { searchScript } from './search-index.mjs';
import { copyUrlOf } from './sources.mjs';

const HERE = import.meta.dirname;

const ASSETS = {
  'style.css': 'theme/style.css',
  'page.js': 'theme/page.js',
  'search.js': 'theme/search.js',
  'minisearch.js': 'node_modules/minisearch/dist/umd/index.js',
  'minisearch-license.txt': 'node_modules/minisearch/LICENSE.txt',
};

/** Replaces `output` with the site of `root` and the `generated` pages. If there are problems, it reports all and writes nothing. */
export async function buildSite(root, output, generated = new Map()) {
  const { pages, files, problems } = collectPages(root, generated);
  problems.push(...(await drawDiagrams(pages)));
  if (problems.length > 0) throw new SetupProblem(problems.join('\n'));
  const navigation = navigationOf(pages);
  const placed = [...pages.values()].map((page) => ({ ...page, ...placeOf(page, navigation) }));
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));

  rmSync(output, { recursive: true, force: true });
  await new Eleventy(relative('.', join(HERE, 'theme')), relative('.', output), {
    quietMode: true,
    configPath: false,
    config(eleventy) {
      eleventy.setNunjucksEnvironmentOptions({ autoescape: true });
      eleventy.addGlobalData('paths', [...pages.keys()]);
      // Eleventy copies its data for each page, so the template looks up the large values.
      const byPath = new Map(placed.map((page) => [page.path, page]));
      eleventy.addFilter('document', (path) => ({ ...byPath.get(path), navigation, version }));
      eleventy.addFilter('markdown', (tokens) => markdown.renderer.render(tokens, markdown.options, {}));
    },
  }).write();
  for (const [name, path] of Object.entries(ASSETS)) cpSync(join(HERE, path), join(output, 'assets', name));
  for (const path of files) cpSync(join(root, path), join(output, copyUrlOf(path)));
  writeFileSync(join(output, 'assets/search-index.js'), searchScript(placed));
}
