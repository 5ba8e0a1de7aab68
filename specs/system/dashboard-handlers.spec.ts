// The dashboard of handlers in Chromium, with two replicas on a real NATS. With SCREENSHOTS=DIRECTORY, it saves the
// pages, and with UPDATE_SCREENSHOT=1 those of the guide.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { Browser, Page } from 'playwright-core';
import { type App, serve } from 'troupe/actors';
import { TABLE_LIMITS } from '../../dashboard/server/actor-table.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { Order, SHOP } from '../support/handler-shop.ts';
import { injectLimits } from '../support/limits.ts';
import { MAIN } from '../support/real-cluster.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const MARKUP = '<img src=x>';
const CUSTOMERS = ['ada', 'grace', 'linus', 'edsger', 'barbara'];
const urls: Record<string, string> = {};
const cleanups: (() => unknown)[] = [];
let browser: Browser;
let app: App;

jest.setTimeout(120_000);

beforeAll(async () => {
  const server = await userNats(JETSTREAM);
  cleanups.push(() => server[Symbol.asyncDispose]());
  const replicas = [await serve({ ...SHOP, nats: server.url }), await serve({ ...SHOP, nats: server.url })];
  cleanups.push(() => Promise.all(replicas.map((one) => one.close())));
  app = replicas[0]!;
  const command = spawn(process.execPath, [MAIN, '--server', server.url, 'dashboard']);
  cleanups.push(() => command.kill('SIGKILL'));
  urls.command = String(await once(command.stdout, 'data')).trim();
  urls.embedded = (await replicas[1]!.dashboard()).url;
  for (let at = 0; at < 70; at += 1) {
    const order = Order.of(app, `order-${1000 + at}`);
    await order.open({ customer: CUSTOMERS[at % 5] });
    await order.add({ sku: 'tea', cents: 100 + ((at * 370) % 900) });
    if (at % 3 === 1) await order.place({ card: 'visa' });
  }
  browser = await launchBrowser();
  cleanups.push(() => browser.close());
});
afterAll(async () => {
  for (const cleanup of cleanups.reverse()) await cleanup();
});

async function open(source: string, fragment: string) {
  const { page, errors } = await openPage(browser, urls[source]!.replace('#/failures?', `#/${fragment}&`));
  page.setDefaultTimeout(20_000);
  return {
    page,
    see: (selector: string, hasText: string | RegExp) =>
      page.locator(selector, { hasText }).first().waitFor(),
    async [Symbol.asyncDispose]() {
      await page.close();
      expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([]);
    },
  };
}

/** Also checks that the page fits a phone. */
async function save(page: Page, name: string, isInGuide = false) {
  const { SCREENSHOTS, UPDATE_SCREENSHOT } = process.env;
  const shoot = (variant: string) =>
    SCREENSHOTS && page.screenshot({ path: `${SCREENSHOTS}/${name}-${variant}.png` });
  await page.mouse.move(0, 0);
  if (isInGuide && UPDATE_SCREENSHOT === '1')
    await page.screenshot({ path: `docs/images/dashboard-${name}.png` });
  await shoot('light');
  await page.emulateMedia({ colorScheme: 'dark' });
  await shoot('dark');
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize({ width: 400, height: 1600 });
  await shoot('narrow');
  expect(await page.locator('main').evaluate((main) => main.scrollWidth)).toBe(400);
  await page.setViewportSize({ width: 1280, height: 800 });
}

const actor = (id: string) => `actor?object=orders_actors_troupe_dev.default.${id}`;

test('a kind has a table with its columns, pages and a filter, and earlier calls come from the history', async () => {
  await using opened = await open('command', 'failures?');
  const { page, see } = opened;
  await page.getByRole('link', { name: 'Order', exact: true }).click();
  await see('footer', 'Page 1, 50 actors');
  await see('h1', '70 actors');
  expect(await page.locator('th').allTextContents()).toEqual([
    'ID',
    'Status',
    'Customer',
    'Stage',
    'Cents',
    'Age',
  ]);
  await save(page, 'table', true);
  await page.getByRole('button', { name: 'Next' }).click();
  await see('footer', 'Page 2, 20 actors');
  await page.getByLabel('Filter').fill('status.state.stage=open');
  await see('.notice', 'status.state.stage');
  await page.getByLabel('Filter').fill('customer=ada');
  await see('.empty', /its whole name:.*status\.state\.customer/);
  await page.getByLabel('Filter').fill('status.state.customer=ada');
  await see('footer', 'Page 1, 14 actors');
  await page.getByLabel('Filter').fill('');
  // Digits are also shortcuts.
  await page.getByLabel('Filter').pressSequentially('1001');
  await see('footer', 'Page 1, 1 actor');
  await page.getByRole('link', { name: 'order-1001' }).click();
  await see(
    '.call',
    /place.*client admin.*Committed.*stage "open" → "placed".*called Wallet grace.*sent Mailer grace.*set timer dispatch/,
  );
  expect(await page.locator('.signature').allTextContents()).toEqual(['place', 'add', 'open']);
  await save(page, 'earlier');
  await page.getByRole('link', { name: 'Wallet grace' }).click();
  await see('.call', /charge.*Order order-1001/);
});

test('a search goes on by itself until it finds an actor', async () => {
  injectLimits(TABLE_LIMITS, { batch: 5, requests: 1 });
  await using opened = await open('embedded', 'kinds?kind=orders_actors_troupe_dev&filter=1060');
  await opened.see('table', /order-1060.*The search continues/);
  await opened.page.getByRole('button', { name: 'Next' }).click();
  await opened.see('.empty', 'No more actors');
});

test.each([
  ['embedded', 'order-2041', 'ann'],
  ['command', 'order-2042', 'bob'],
])(
  'the %s dashboard shows the state, timers and methods, and each call with its links',
  async (source, id, customer) => {
    await using opened = await open(source, actor(id));
    const { page, see } = opened;
    await page.waitForResponse(/api\/calls/);
    const order = Order.of(app, id);
    const options = { caller: customer };
    await order.open({ customer, remindIn: '100ms' }, options);
    await see('.call', /remind.*timer reminder.*reminders 0 → 1.*sent Mailer/);
    await order.add({ sku: 'teapot', cents: 2_400 }, options);
    await order.place({ card: 'visa' }, options);
    await expect(order.add({ sku: 'cup', cents: 600 }, options)).rejects.toThrow();
    await see('.call', /Refused.*the order is already placed/);
    await see('[aria-label="Stored state"]', 'stage: "placed"');
    await see('[aria-label=Timers]', /dispatch.*ship\(\).*delayed send Mailer/);
    await see('[aria-label=Methods]', /remind.*Handlersplace.*Queriestotal/);
    await see('.vitals', 'Healthy');
    await see('.caused', /reminder remind\(\) due at \d\d:/);
    await page.getByRole('button', { name: source === 'embedded' ? /place/ : '1 more' }).click();
    await see('.caused', 'cancelled timer reminder');
    await see('[aria-label=Result]', '"balance": 7600');
    expect(await page.locator('.signature strong').allTextContents()).toEqual([
      'add',
      'place',
      'add',
      'remind',
      'open',
    ]);
    if (source === 'embedded') await save(page, 'calls', true);

    await page.getByRole('link', { name: `Wallet ${customer}` }).click();
    await see('.call', 'charge(2400) → 7600');
    await page.getByRole('link', { name: `Order ${id}` }).click();
    await order.open({ customer: MARKUP }, { caller: MARKUP });
    await see('.call', MARKUP);
    await see('.json', MARKUP);
    expect(await page.locator('main img, .statechart').count()).toBe(0);
    for (const name of ['Messages', 'Conversation']) {
      await page.getByRole('link', { name }).click();
      if (name === 'Conversation') await page.getByText('Whole history').click();
      await see('.messages, .conversation', 'remind');
      expect(await page.locator('main').textContent()).not.toMatch(/xstate\.|troupe\.|kernel\./);
    }
  },
);

test('"and 7 more" leads to the actors of the cause, which are not healthy', async () => {
  for (let at = 0; at < 12; at += 1)
    await (app.actor(Order, `order-${1000 + at}`) as any).send({ type: 'ship' });
  await using opened = await open('embedded', 'failures?');
  const { page, see } = opened;
  await page.getByRole('link', { name: 'and 7 more' }).click();
  await see('footer', 'Page 1, 12 actors');
  await save(page, 'cause');
  await page.getByRole('link', { name: 'order-1010' }).click();
  await see('.vitals', 'Failed work');
  await see('.call', /ship.*Failed.*no carrier/);
  await save(page, 'failed');
  await page.getByRole('link', { name: 'Mailer ada' }).first().click();
  await see('[aria-label=Timers]', 'schedule nightly');
  await see('.call', /mail.*Order order-1010/);
  await save(page, 'schedule');
});
