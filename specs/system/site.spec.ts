// Builds the site with `npm run docs`, and reads it in Chromium from its folder, without a network.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import type { Browser, Page } from 'playwright-core';
import { launchBrowser, type OpenPage, openPage } from '../support/browser.ts';
import { npmEnvironment } from '../support/installed-package.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const SITE = join(ROOT, 'site/dist');

const run = promisify(execFile);
const scratch = mkdtempSync(join(tmpdir(), 'troupe-site-'));
const opened: OpenPage[] = [];
let browser: Browser;

const urlOf = (path: string) => pathToFileURL(resolve(SITE, path)).href;

async function open(path: string, width = 1280): Promise<Page> {
  opened.push(await openPage(browser, urlOf(path), { offline: true, viewport: { width, height: 800 } }));
  return opened.at(-1)!.page;
}

async function follow(page: Page, within: string, name: string): Promise<void> {
  await page.locator(within).getByRole('link', { name, exact: true }).first().click();
  await page.waitForLoadState();
}

/** Builds the site of a repository that has these files, and returns its folder. */
async function buildFrom(files: Record<string, string>): Promise<string> {
  const root = mkdtempSync(join(scratch, 'repository-'));
  for (const [path, text] of Object.entries({ 'package.json': '{}', ...files })) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  const program = "import('./site/build.mjs').then(({ buildSite }) => buildSite(...process.argv.slice(1)))";
  await run(process.execPath, ['-e', program, root, join(root, 'site')], { cwd: ROOT });
  return join(root, 'site');
}

beforeAll(async () => {
  await run('npm', ['run', 'docs'], { cwd: ROOT, env: npmEnvironment() });
  browser = await launchBrowser();
}, 600_000);

afterEach(async () => {
  for (const { page, errors, requests } of opened.splice(0)) {
    await page.close();
    expect(errors).toEqual([]);
    expect(requests.filter((url) => !url.startsWith('file:'))).toEqual([]);
  }
});

afterAll(async () => {
  await browser?.close();
  rmSync(scratch, { recursive: true, force: true });
});

test('the build fails, and names each broken link, invalid diagram and unreachable page', async () => {
  const { code, stderr } = await buildFrom({
    'docs/README.md':
      '[a](gone.md) [b](a.md#gone) [c](#gone) [d](../gone.ts) ![e](https://example.invalid/e.png)',
    'docs/a.md': '# A\n\n[Changes](../CHANGELOG.md)\n\n```mermaid\nnonsense\n```',
    'docs/alone.md': '[Itself](alone.md)',
    'CHANGELOG.md': '[Outside](..)',
  }).catch((error) => error);
  expect(code).toBe(1);
  expect(stderr.match(/\S+\.md:.*/g)).toEqual([
    'docs/README.md: broken link to gone.md: no such file',
    'docs/README.md: broken link to a.md#gone: no such heading',
    'docs/README.md: broken link to #gone: no such heading',
    'docs/README.md: broken link to ../gone.ts: no such file',
    'docs/README.md: broken link to https://example.invalid/e.png: an image must be in the repository',
    'CHANGELOG.md: broken link to ..: no such file',
    'docs/alone.md: no link leads here from docs/README.md',
    expect.stringContaining('docs/a.md:5: invalid diagram'),
  ]);
});

test("placeholders stay text in pages, navigation and search, and anchors are GitHub's", async () => {
  const text = 'Use <cluster> and {{ name }} or {% raw %}';
  const heading = '## 1. `app.close()` & co\n\n';
  const site = await buildFrom({
    'docs/README.md': `<!-- Hidden -->\n\n## ${text}\n\n${text}\n\n${heading}${heading}`,
  });
  const page = await open(join(site, 'index.html'));
  expect(await page.locator('main p:visible').allInnerTexts()).toEqual([text]);
  expect(await page.locator('summary').first().textContent()).toBe(text);
  expect(await page.locator('[id="1-appclose--co"], [id="1-appclose--co-1"]').count()).toBe(2);
  await page.keyboard.type('/name');
  expect(await page.locator('.results span').textContent()).toContain(text);
});

test('every address in the built pages leads to a file of the site', () => {
  const files = new Set(readdirSync(SITE, { recursive: true, encoding: 'utf8' }));
  const targets = new Set<string>();
  for (const path of [...files].filter((one) => /^(?!files\/).*\.html$/.test(one))) {
    const addresses = readFileSync(join(SITE, path), 'utf8').matchAll(/ (?:href="(?!\w+:)|src=")([^"#]+)/g);
    for (const [, address] of addresses) targets.add(join(dirname(path), decodeURI(address!)));
  }
  expect(targets).toContain('repository/CHANGELOG.html');
  expect([...targets].filter((path) => !files.has(path))).toEqual([]);
});

test('the first page has an entrance for each use, and leads to the source of the examples', async () => {
  const page = await open('index.html');
  expect(await page.locator('main > ul a').allInnerTexts()).toEqual([
    'Run containers',
    'NATS tooling',
    'A cluster in your service',
    'Testing failures',
    'Your own durable actors',
  ]);
  for (const name of ['Examples', 'kinds/', 'booking.ts']) await follow(page, 'main', name);
  expect(await page.locator('pre').textContent()).toBe(
    readFileSync(join(ROOT, 'examples/kinds/booking.ts'), 'utf8'),
  );
});

test.each([
  ['first durable actor', 'guides/first-actor.html'],
  ['netwrk policies', 'guides/network-policies.html'],
  ['remoteActor', 'api/troupe/browser/functions/remoteActor.html'],
])('a search for "%s" leads to %s', async (query, path) => {
  const page = await open('reference/errors.html');
  await page.getByRole('button', { name: 'Search' }).click();
  await page.getByRole('searchbox').fill(query);
  await page.locator('.results a').first().waitFor();
  await page.keyboard.press('Enter');
  await page.waitForURL((url) => url.href !== urlOf('reference/errors.html'));
  expect(page.url().split('#')[0]).toBe(urlOf(path));
});

test('every statechart is drawn', async () => {
  const diagrams = (await open('reference/statecharts.html')).locator('.diagram svg');
  const blocks = readFileSync(join(ROOT, 'docs/reference/statecharts.md'), 'utf8').match(/```mermaid/g)!;
  expect(await diagrams.count()).toBe(blocks.length);
  expect(await diagrams.first().getByText('unschedulable', { exact: true }).isVisible()).toBe(true);
});

test.each([
  ['troupe/actors', 'serve', '(options: ServeOptions): Promise<App>'],
  ['troupe/actors', 'defineKind', '(options: UserKindOptions<'],
  ['troupe/browser', 'remoteActor', '): RemoteActor<'],
  ['troupe/lab', 'simulate', 'SimulateOptions): Promise<'],
  ['troupe', 'startCluster', 'ClusterOptions): Promise<Cluster>'],
])('the reference of %s has the signature of %s', async (entryPoint, name, signature) => {
  const page = await open('api/index.html');
  await follow(page, '.sidebar', entryPoint);
  await follow(page, 'main', name);
  expect(
    await page
      .locator('pre', { hasText: `function ${name}` })
      .first()
      .textContent(),
  ).toContain(signature);
  expect(await page.locator('main').textContent()).not.toMatch(/@function|<a id/);
});

test.each(['defineHandlers', 'defineKind', 'serve'])(
  'the first screen of %s shows an example',
  async (name) => {
    const first = (await open(`api/troupe/actors/functions/${name}.html`)).locator('main pre').first();
    expect(await first.textContent()).toContain(`${name}({`);
    const { y, height } = (await first.boundingBox())!;
    expect(y + height).toBeLessThan(800);
  },
);

test('no page of a function has a signature before its first example', () => {
  const paths = readdirSync(SITE, { recursive: true, encoding: 'utf8' });
  const pages = paths
    .filter((path) => /^api\/.*\/functions\//.test(path))
    .map((path) => ({ path, parts: readFileSync(join(SITE, path), 'utf8').split(/ id="examples?"/) }))
    .filter(({ parts }) => parts.length > 1);
  expect(pages.length).toBeGreaterThan(20);
  expect(pages.filter(({ parts }) => parts[0]!.includes('<pre')).map(({ path }) => path)).toEqual([]);
});

test('on a phone, the menu leads to a guide, and wide content does not scroll the page sideways', async () => {
  const page = await open('index.html', 360);
  await page.getByRole('button', { name: 'Menu' }).click();
  await page.locator('summary', { hasText: 'Your own durable actors' }).click();
  await follow(page, '.sidebar', 'Concepts');
  expect(page.url()).toBe(urlOf('guides/concepts.html'));
  for (const name of [
    'index',
    'guides/http',
    'reference/options',
    'reference/statecharts',
    'reference/subjects/agent',
    'repository/index',
    'repository/examples/kinds/booking.ts',
    'api/troupe/actors/functions/defineKind',
  ]) {
    await page.goto(urlOf(`${name}.html`));
    expect([name, await page.evaluate('document.documentElement.scrollWidth')]).toEqual([name, 360]);
  }
});
