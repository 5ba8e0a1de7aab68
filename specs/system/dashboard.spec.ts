// The dashboard's four views in Chromium, on an embedded cluster. `UPDATE_SCREENSHOT=1` rewrites the docs' images.
import { resolve } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { type Cluster, startCluster } from 'troupe';
import { Order } from '../../examples/kinds/order.ts';
import { launchBrowser, type OpenPage, openPage } from '../support/browser.ts';
import { podTraffic, subscription } from '../support/scripted-traffic.ts';
import { deployment, openShop, SHOP_IMAGES } from '../support/shop.ts';

const MARKUP = '<img src=x onerror="document.title=1">';

let browser: Browser;
let cluster: Cluster;
let url: string;
let opened: OpenPage | undefined;

jest.setTimeout(120_000);

beforeAll(async () => {
  browser = await launchBrowser();
  cluster = await startCluster({ nodes: 4, images: SHOP_IMAGES, definitions: [Order] });
  ({ url } = await cluster.dashboard({ namespace: 'shop' }));
  await openShop(cluster);
  await cluster
    .actor(Order, { namespace: 'shop', id: 'first' })
    .apply({ cents: 1_200, payWithinSeconds: 900 });
  for (const name of ['web', 'api']) await ready(name);
});

afterEach(async () => {
  const { page, errors = [], requests = [] } = opened ?? {};
  await page?.context().close();
  // Chromium logs every response with an error status.
  expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([]);
  expect(requests.filter((request) => new URL(request).hostname !== '127.0.0.1')).toEqual([]);
});

afterAll(() => Promise.all([browser?.close(), cluster?.close()]));

async function open(route: string, options: Parameters<typeof openPage>[2] = {}): Promise<Page> {
  opened = await openPage(
    browser,
    url.replace('map?', `${route}${route.includes('?') ? '&' : '?'}`),
    options,
  );
  return opened.page;
}

const ready = (name: string) =>
  cluster
    .resource('deployments')
    .ref(`shop/${name}`)
    .until(({ metadata, spec, status }) => {
      const counts = [status?.replicas, status?.updatedReplicas, status?.readyReplicas];
      return (
        status?.observedGeneration === metadata.generation &&
        counts.every((count) => count === spec?.replicas)
      );
    });

async function podOf(app: string): Promise<string> {
  const { items } = await cluster.list('pods', { labelSelector: `app=${app}` });
  return items.find(({ metadata }) => !metadata.deletionTimestamp)!.metadata.name;
}

const untilVisible = (page: Page, selector: string, hasText?: string | RegExp) =>
  page.locator(selector, { hasText }).first().waitFor();
const untilDetached = (page: Page, selector: string, hasText?: string) =>
  page.locator(selector, { hasText }).first().waitFor({ state: 'detached' });
const names = (page: Page, selector: string) => page.locator(`${selector} strong`).allTextContents();

test('the map shows relations, puts problems first and opens a pod beside it', async () => {
  const page = await open('map', { viewport: { width: 1400, height: 700 } });
  await untilVisible(page, '.problems a', 'ImagePullBackOff');
  await untilVisible(page, '.problems article', /^Unschedulable.*reports.*Insufficient cpu/);
  await untilVisible(page, '.rows .row .object[data-health=good]', /StatefulSet/);
  expect(page.url()).not.toContain('token');
  expect((await names(page, '.row > .tree > .object')).slice(0, 2)).toEqual(['mailer', 'reports']);
  expect(await names(page, '.rows .row:has-text("StatefulSet")')).toEqual([
    'db',
    'db',
    'db-0',
    'data-db-0',
    'disk-1',
  ]);
  expect(await page.locator('.cell').count()).toBe(18);

  const pod = await cluster.pod(`shop/${await podOf('web')}`).get();
  await page.locator('.chip', { hasText: pod.metadata.name }).click();
  await untilVisible(page, '.panel .containers tr', /web.*Running/);
  await untilVisible(page, '.panel pre', 'listening on');
  await page.getByLabel('Find in the log').fill('listening');
  await untilDetached(page, '.panel pre', MARKUP);
  expect(await names(page, '.nodes [data-related]')).toEqual([pod.spec!.nodeName]);
  await page.mouse.move(0, 0);
  if (process.env.UPDATE_SCREENSHOT === '1')
    await page.screenshot({ path: resolve('docs/images/dashboard.png') });
});

test('the map is live, and filters by namespace, label and name', async () => {
  const page = await open('map?namespace=kube-public');
  await untilVisible(page, '.empty', 'No workloads in kube-public');
  await cluster.apply(deployment('late', 1) as never, { namespace: 'kube-public' });
  await untilVisible(page, '.chip[data-health=good]', 'late-');
  await cluster.delete('deployments', 'kube-public/late');
  await untilVisible(page, '.empty', 'No workloads in kube-public');

  await page.getByLabel('Namespace').selectOption('shop');
  await untilVisible(page, '.object', 'mailer');
  await page.getByLabel('Label selector').fill('app in (web');
  await untilVisible(page, '.notice', 'unable to parse requirement');
  await page.getByLabel('Label selector').fill('app in (web, db)');
  await untilDetached(page, '.object', 'mailer');
  await page.waitForURL(/selector=app\+in.*db/);
  await page.reload();
  await untilVisible(page, '.map[data-loaded=true]');
  expect((await names(page, '.row > .tree > .object')).sort()).toEqual(['db', 'web']);
  await page.getByLabel('Search').fill('nothing');
  await untilVisible(page, '.empty', 'No workloads match');
});

test('a pod shows why it is Pending, its timers and its Events', async () => {
  const page = await open(`actor?object=pods.shop.${await podOf('reports')}`);
  await untilVisible(page, 'table[aria-label=Scheduling] tr', /n4.*Insufficient cpu/);
  await page.getByRole('link', { name: 'Statechart' }).click();
  await untilVisible(page, '.state.current', 'unschedulable');
  await untilVisible(page, '.taken .label', 'pod.unplaced');
  await untilVisible(page, '.vitals', /^HealthUnschedulable.*after replace.*h1, shard/);
  await page.getByLabel('Details').getByRole('link', { name: 'Events' }).click();
  await untilVisible(page, 'table[aria-label=Events] tr', 'FailedScheduling');
  await page.getByRole('link', { name: 'Messages' }).click();
  await untilVisible(page, '.messages li', /object.create.*from ReplicaSet reports-/);
});

test('a crashing pod opens on its containers and its log, and the Events list it', async () => {
  const run = { exitAfterMs: 100, exitCode: 3, log: ['starting', 'no database'] };
  await using own = await startCluster({ images: { 'crash:1': { run } } });
  const spec = {
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'crash' },
    maxReplicas: 2,
  };
  const metadata = { name: 'crash' };
  const jetStream = { apiVersion: 'jetstream.troupe.dev/v1', metadata };
  await own.apply([
    deployment('crash', 1),
    { apiVersion: 'autoscaling/v2', kind: 'HorizontalPodAutoscaler', metadata, spec },
    { ...jetStream, kind: 'NatsStream', spec: { subjects: ['crash'] } },
    { ...jetStream, kind: 'NatsConsumer', spec: { stream_name: 'crash' } },
  ] as never);
  opened = await openPage(browser, (await own.dashboard()).url, { viewport: { width: 1440, height: 900 } });
  const { page } = opened;
  await untilVisible(page, '.problems article', /^ContainerExited.*code 3/);
  await untilVisible(page, '.rows .row', /Autoscaler.*Deployment/);
  await untilVisible(page, '.rows .row', /Stream.*Consumer/);
  const views = page.getByLabel('Views').getByRole('link');
  expect(await views.allTextContents()).toEqual(['Map', 'Actor', 'Conversation', 'Timeline', 'Events']);
  await views.last().click();
  await page.locator('.all-events a', { hasText: 'Pod default/crash-' }).first().click();
  await untilVisible(page, '.containers tr', '3 (Error)');
  await untilVisible(page, '.details pre', 'starting');
  await page.getByLabel('Find in the log').fill('DATABASE');
  await untilVisible(page, '.details pre', /^no database$/);
  await page.getByRole('link', { name: 'Statechart' }).click();
  await untilVisible(page, '.vitals', /^HealthContainerExited.*runningA node has the pod/);
  await untilVisible(page, '.containers tr', '3 (Error)');
  await page.getByRole('link', { name: 'Messages' }).click();
  await untilVisible(page, '.messages .pill[data-health=bad]', /CrashLoopBackOff|Error/);
  await page.close();
});

test('every problem can be shown, and a container has its usage and limits', async () => {
  const usage = { cpuMillis: 120, memoryBytes: 48 * 2 ** 20 };
  await using own = await startCluster({ images: { busy: { run: { usage } } } });
  const pod = (name: string, limits: object) => ({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name },
    spec: { containers: [{ name, image: 'busy', resources: { limits } }] },
  });
  const large = Array.from({ length: 11 }, (_, index) => pod(`large-${index}`, { cpu: '64' }));
  await own.apply([pod('busy', { cpu: '200m', memory: '64Mi' }), ...large] as never);
  opened = await openPage(browser, (await own.dashboard()).url);
  const { page } = opened;
  await untilVisible(page, '.problems h3', 'Unschedulable 11');
  expect(await page.locator('.problems a').count()).toBe(8);
  await page.getByRole('button', { name: '3 more problems' }).click();
  await untilDetached(page, '[aria-label=Problems] .more');
  expect(await page.locator('.problems a').count()).toBe(11);

  await page.locator('.rows a[href*="pods.default.busy"]').click();
  await page.getByRole('link', { name: 'Open pod' }).click();
  await untilVisible(page, '.containers tr', /120m of 200m.*48Mi of 64Mi/);
  await page.close();
});

test('small cells follow their pods without a change of them, and a row shows all its Services', async () => {
  const run = ({ attempt }: any) => (attempt === 0 ? { exitAfterMs: 100, exitCode: 1 } : {});
  await using own = await startCluster({ time: 'virtual', images: { 'web:1': { run } } });
  const spec = { selector: { app: 'web' }, ports: [{ port: 80 }] };
  const services = [...'abcdef'].map((name) => ({
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name },
    spec,
  }));
  await own.apply([deployment('web', 8), ...services] as never);
  await own.advance('20s');
  opened = await openPage(browser, (await own.dashboard()).url);
  const { page } = opened;
  await page.locator('.cell[data-health=warn]').first().click();
  await untilVisible(page, '.containers tr', 'Restarted');
  await own.advance('1m');
  await untilVisible(page, '.containers tr', 'Running');
  await untilDetached(page, '.cell[data-health=warn]');
  expect(await page.locator('.cell[data-health=good]').count()).toBe(8);
  await page.getByRole('button', { name: 'and 2 more' }).click();
  await untilDetached(page, '.entries .more');
  expect(await names(page, '.entries')).toEqual([...'abcdef']);
  await page.close();
});

test('the search finds a cause, and a narrow window shows the selected pod beside its panel', async () => {
  const page = await open('map', { viewport: { width: 800, height: 600 } });
  await page.getByLabel('Search').fill('shop/ unschedulable');
  await untilDetached(page, '.object', 'mailer');
  await untilVisible(page, '.problems article', /^Unschedulable/);
  await page.getByLabel('Search').fill('');
  const chip = page.locator('.chip', { hasText: await podOf('web') });
  await chip.click();
  await untilVisible(page, '.panel .containers');
  const [selected, panel] = [(await chip.boundingBox())!, (await page.locator('.panel').boundingBox())!];
  expect(selected.y).toBeGreaterThan(0);
  expect(selected.y + selected.height).toBeLessThanOrEqual(panel.y);
  expect(panel.y + panel.height).toBeLessThanOrEqual(600);
});

test("a pod's NATS subjects are plain text", async () => {
  const traffic = () => podTraffic({ subscriptions: [subscription(MARKUP, { requests: 9, errors: 9 })] });
  await using own = await startCluster({ images: { app: { run: { traffic } } } });
  const annotations = { 'nats.troupe.dev/subscribe': 'any.>' };
  const spec = { serviceAccountName: 'app', containers: [{ name: 'app', image: 'app' }] };
  await own.apply([
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'app', annotations } },
    { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'app' }, spec },
  ] as never);
  const link = (await own.dashboard()).url;
  opened = await openPage(browser, link);
  const { page } = opened;
  await untilVisible(page, '.problems', 'RequestsFailing');
  await page.goto(link.replace(/#.*/, '#/actor?object=pods.default.app'));
  await untilVisible(page, '.traffic tr', MARKUP);
  await untilVisible(page, '.title', '9 of 9 requests on "<img src=x');
  expect(await page.locator('.actor img').count()).toBe(0);
  await page.close();
});

test('a custom kind has its own statechart, which follows its messages', async () => {
  const page = await open('map');
  await page.locator('.chip', { hasText: 'first' }).click();
  await page.getByRole('link', { name: 'Open actor' }).click();
  await untilVisible(page, '.actor .state.current', 'unpaid');
  await untilVisible(page, '.vitals', 'after paymentTimeout');
  expect((await page.locator('.state .name').allTextContents()).sort()).toEqual([
    'cancelled',
    'expired',
    'shipped',
    'shipping',
    'unpaid',
  ]);
  await cluster.actor(Order, { namespace: 'shop', id: 'first' }).send({ type: 'pay', payment: 'card' });
  await untilVisible(page, '.state.current', 'shipped');
  await untilVisible(page, '.messages li', /pay.*from admin.*shipping/);
});

test('renders names, annotations and log lines as plain text, and hides Secret values', async () => {
  const pod = await podOf('web');
  await cluster.patch('pods', `shop/${pod}`, { metadata: { annotations: { note: MARKUP } } });
  await cluster.apply({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 's' },
    stringData: { password: 'hunter2' },
  });
  const page = await open(`actor?object=pods.shop.${pod}&tab=logs`);
  await untilVisible(page, '.details pre', MARKUP);
  await page.getByRole('link', { name: 'YAML' }).click();
  await untilVisible(page, '.details pre', `note: ${MARKUP}`);
  expect(await page.locator('main img').count()).toBe(0);
  await page.goto(url.replace(/map.*/, `conversation?object=${encodeURIComponent(MARKUP)}`));
  await untilVisible(page, 'h1', MARKUP);
  await untilVisible(page, '.empty', 'an object key must have the form');
  await page.goto(url.replace(/map.*/, 'actor?object=secrets.default.s&tab=yaml'));
  await untilVisible(page, '.details pre', 'password: (hidden)');
  expect(await page.content()).not.toMatch(/hunter2|aHVudGVy/);
});

test('the conversation of a scaled Deployment ends with its running pod', async () => {
  await using own = await startCluster();
  const link = (await own.dashboard()).url.replace('map?', 'conversation?object=deployments.default.web&');
  await own.apply(deployment('web', 0) as never);
  const web = own.resource('deployments').ref('web');
  await web.rollout.untilComplete();
  await web.scale(1);
  await web.rollout.untilComplete();
  opened = await openPage(browser, link, { viewport: { width: 1280, height: 760 } });
  const { page } = opened;
  await untilVisible(page, '.sequence li', 'running');
  const kinds = await page.locator('.parties small').allTextContents();
  expect(kinds).toEqual(['Client', 'Deployment', 'ReplicaSet', 'Pod', 'Agent']);
  if (process.env.UPDATE_SCREENSHOT === '1')
    await page.screenshot({ path: resolve('docs/images/conversation.png') });
  await page.close();
});

describe('after a rollout', () => {
  let oldPod: string;
  let beforeMs: number;
  beforeAll(async () => {
    oldPod = await podOf('web');
    beforeMs = Date.now();
    await cluster.patch('deployments', 'shop/web', {
      spec: { template: { spec: { containers: [{ name: 'web', image: 'web:2' }] } } },
    });
    await ready('web');
  });

  test('the conversation runs from the client to the agents, and includes the deleted pods', async () => {
    const page = await open('conversation?object=deployments.shop.web');
    await untilVisible(page, '.sequence li[title^="API to web: object.patch"]', 'by admin');
    await untilVisible(page, `.sequence li[title$="to ${oldPod}: object.delete"]`, 'stopping');
    await untilVisible(page, `.sequence li[title^="${await podOf('web')} to n"]`, 'run');
    const kinds = await page.locator('.parties small').allTextContents();
    expect([...new Set(kinds)]).toEqual(['Client', 'Deployment', 'ReplicaSet', 'Pod', 'Agent']);
    await page.getByRole('link', { name: 'With facts and reconciles' }).click();
    await untilVisible(page, '.arrow.fact', 'ready');
    await untilVisible(page, '.sequence li', 'object.apply');
  });

  test('the map and the statechart follow the timeline', async () => {
    const page = await open(`timeline?object=pods.shop.${oldPod}`);
    await untilVisible(page, '.panel h1', 'Does not exist');
    await untilVisible(page, '.timeline-bar', 'running');
    await page.getByRole('slider').fill(String(beforeMs - 1));
    await untilVisible(page, '.chip[aria-current]', oldPod);
    await untilVisible(page, '.panel .state.current', 'running');
    while ((await page.locator('.panel .state.current').textContent()) === 'running')
      await page.getByLabel('Next change').click();
    await untilVisible(page, '.panel .state.current', 'stopping');

    const track = (await page.getByRole('slider').boundingBox())!;
    await page.mouse.move(track.x + track.width / 2, track.y + track.height / 2);
    await page.mouse.down();
    await page.mouse.move(track.x, track.y, { steps: 8 });
    await page.mouse.up();
    await untilVisible(page, '.empty', 'No workloads in shop');
    await page.keyboard.press('n');
    await untilVisible(page, '.connection', 'Live');
    await untilVisible(page, '.object', 'mailer');
  });
});

test('the keyboard reaches every view, and the theme follows the system or the button', async () => {
  const page = await open('map', { colorScheme: 'dark' });
  const background = () => page.evaluate(() => getComputedStyle(document.body).backgroundColor);
  await untilVisible(page, '.map[data-loaded=true]');
  expect(await background()).toBe('rgb(17, 21, 28)');
  await page.getByLabel('Switch between light and dark').click();
  expect(await background()).toBe('rgb(245, 246, 248)');

  await page.keyboard.type('/db-0');
  await untilDetached(page, '.object', 'mailer');
  for (const key of ['Enter', 'j', 'j', 'ArrowRight', 'Enter']) await page.keyboard.press(key);
  await untilVisible(page, '.panel h1', 'db-0');
  for (const [key, selector] of Object.entries({
    2: '.actor',
    3: '.sequence',
    4: '.timeline-bar',
    '?': '#shortcuts',
  })) {
    await page.keyboard.press(key);
    await untilVisible(page, selector);
  }
  await page.keyboard.press('Escape');
  await page.keyboard.press('[');
  await untilVisible(page, '.connection', 'Past');
  await page.goBack();
  await untilVisible(page, '.sequence');
});

test.each([
  ['another address', '#/conversation?object=deployments.shop.web', '.sequence'],
  ['the current address', undefined, '.rows .object'],
])('a link to %s replaces a filter that is not yet in the address', async (_, link, selector) => {
  const page = await open('map');
  await untilVisible(page, '.map[data-loaded=true]');
  const [wanted, shown] = await page.locator('#search').evaluate((search: HTMLInputElement, link) => {
    const wanted = link ?? location.hash;
    // The page's timers run after the navigation and before its `hashchange` event, as on a busy machine.
    const { setTimeout } = window;
    const timers: (() => void)[] = [];
    Object.assign(window, { setTimeout: (timer: () => void) => void timers.push(timer) });
    search.value = 'nothing';
    search.dispatchEvent(new Event('input'));
    Object.assign(window, { setTimeout });
    location.assign(wanted);
    for (const timer of timers) timer();
    return [wanted, location.hash];
  }, link);
  expect(shown).toBe(wanted);
  await untilVisible(page, selector);
  expect(await page.locator('#search').inputValue()).toBe('');
});

test('the page reports a missing token, an unresponsive cluster and a stopped server', async () => {
  await using own = await startCluster();
  const dashboard = await own.dashboard();
  opened = await openPage(browser, dashboard.url.split('#')[0]!);
  const { page } = opened;
  await untilVisible(page, '.empty', 'A token is required');
  await page.goto(dashboard.url);
  await untilVisible(page, '.nodes .object', 'n1');

  const crash = await own.faults.crashHost('h1');
  await untilVisible(page, '[role=alert]', 'The cluster is not responding');
  await untilVisible(page, '.nodes .object', 'n1');
  await crash.heal();
  await own.apply(deployment('back', 1) as never);
  await untilVisible(page, '.chip', 'back-');
  await untilDetached(page, '[role=alert]');

  await dashboard.close();
  await untilVisible(page, '[role=alert]', 'Disconnected');
});
