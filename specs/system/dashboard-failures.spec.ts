// The failures and repairs of an application's dashboard, in Chromium. With SCREENSHOTS=DIRECTORY, it saves the pages.
import type { Browser, Page } from 'playwright-core';
import { type App, defineHandlers, defineKind, defineLog, serve, withRetry } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { CENSUS_LIMITS } from '../../dashboard/server/census.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { injectLimits } from '../support/limits.ts';

const MARKUP = '<img src=x>';
const range = (length: number) => Array.from({ length }, (_, at) => at);
let isBroken = true;

const charge = withRetry(fromPromise(async () => 'paid'));
const ship = fromPromise(async function bookTruck({ input }: any) {
  if (isBroken && input.cents > 100) throw new TypeError(`no truck for ${input.cents} cents ${MARKUP}`);
});
const price = assign(function addTax({ context }: any) {
  if (isBroken) throw new RangeError(`no tax rate for ${context.cents} cents`);
  return {};
});
const Order: any = defineKind({
  kind: 'Order',
  machine: createMachine(
    {
      context: { cents: 0, note: null },
      initial: 'open',
      states: {
        open: {
          on: {
            pay: { target: 'charging', actions: assign({ cents: ({ event }: any) => event.cents }) },
            quote: 'quoting',
          },
        },
        quoting: { after: { 1: { target: 'open', actions: price } } },
        charging: { invoke: { src: 'charge', onDone: 'shipping' } },
        shipping: { invoke: { src: 'ship', input: ({ context }: any) => context, onDone: 'shipped' } },
        shipped: { after: { 86400000: 'archived' } },
        archived: {},
      },
    } as any,
    { actors: { charge, ship } },
  ),
});
const Wallet = defineHandlers({
  kind: 'Wallet',
  state: { cents: 0 },
  log: defineLog<{ cents: number }>(),
  retry: { attempts: 1 },
  handlers: {
    async credit({ state, log }, cents: number) {
      if (isBroken && cents > 100) throw new Error(`cannot add ${cents} cents`);
      state.cents += cents;
      log.append({ cents });
    },
  },
  queries: { balance: ({ state }) => state.cents },
});

let browser: Browser;
let app: App;
let url: string;

jest.setTimeout(120_000);

beforeAll(async () => {
  const logger = { debug() {}, info() {}, warn() {}, error() {} };
  [browser, app] = await Promise.all([launchBrowser(), serve({ kinds: [Order, Wallet], logger })]);
  url = (await app.dashboard()).url;
  const order = (id: string): any => app.actor(Order, id);
  for (const at of range(40)) await order(`o${at}`).send({ type: 'pay', cents: at < 12 ? 200 + at : 5 });
  await order('quote/1').send({ type: 'quote' });
  for (const cents of range(60)) await Wallet.of(app, 'ann').credit(cents);
  for (const at of range(6))
    await app.actor(Wallet, at < 4 ? 'ann' : 'bob').send({ type: 'credit', input: 200 + at } as never);
});
afterAll(() => Promise.all([browser?.close(), app?.close()]));

async function open(fragment?: string) {
  const { page, errors } = await openPage(
    browser,
    fragment ? url.replace('#/failures?', `#/${fragment}&`) : url,
  );
  page.setDefaultTimeout(20_000);
  const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
  const faults = () => errors.filter((error) => !error.startsWith('Failed to load resource'));
  return { page, click, faults };
}

const openActor = (kind: string, id: string) => open(`actor?object=${kind}_actors_troupe_dev.default.${id}`);
const outcome = (page: Page, text: string) => page.locator('.repairs .notice', { hasText: text }).waitFor();

async function save(page: Page, name: string) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
}

test('it opens on the failures by cause, with the number of actors in each state', async () => {
  const { page, faults } = await open();
  const cause = (text: string) => page.locator('.cause', { hasText: text });
  await cause('cannot add').getByText('2 actors, 6 messages').waitFor();
  await cause('no tax rate').getByText('1 actor').waitFor();
  await page.locator('.census [aria-label=Order] .bar', { hasText: 'shipped28' }).waitFor();
  await save(page, 'failures');
  await cause('no truck').getByText('12 actors').waitFor();
  expect(await cause('no truck').locator('h3').textContent()).toBe('Order stopped by an error in ship');
  expect(await cause('no truck').textContent()).toMatch(/<img src=x>.*bookTruck.*release \w+.*and 7 more/s);
  expect(await page.locator('main img').count()).toBe(0);
  await cause('no tax rate').getByRole('link', { name: 'quote/1' }).click();
  await page.locator('h1', { hasText: 'quote/1 Stuck' }).waitFor();
  await page.locator('.state.current').waitFor();
  await save(page, 'stuck');
  expect(await page.locator('main').textContent()).toMatch(/in quoting: no tax rate.*at addTax/s);
  expect(await page.locator('main').textContent()).not.toContain('xstate.');
  expect(faults()).toEqual([]);
});

test("an actor's page has its state, timers and log, and its rows have the user's names", async () => {
  const rows = (page: Page) => page.locator('.messages code').allTextContents();
  const order = (await openActor('orders', 'o20')).page;
  await order.locator('.messages').getByText('ship done').waitFor();
  await save(order, 'order');
  expect(await rows(order)).toEqual(expect.arrayContaining(['pay', 'charge done', 'ship done']));
  expect(await order.locator('.vitals').textContent()).toMatch(/shipped.*after 86400 sDue in 2[34]h/);
  const { page, click, faults } = await openActor('wallets', 'ann');
  await Wallet.of(app, 'ann').balance();
  await page.getByRole('link', { name: 'Messages' }).click();
  await page.locator('.messages').getByText('credit done').first().waitFor();
  await page.getByText('It has dead letters').waitFor();
  await save(page, 'wallet');
  expect(
    [...(await rows(page)), ...(await rows(order))].filter((row) =>
      /^(xstate|actor|kernel|troupe)\./.test(row),
    ),
  ).toEqual([]);
  await page.getByRole('link', { name: 'Log' }).click();
  await page.getByText('{"cents":59}').waitFor();
  await save(page, 'log');
  await click('Older');
  await page.getByText('{"cents":0}').waitFor();
  expect(faults()).toEqual([]);
});

test('the buttons pause, edit and resume an actor, and delete or erase it only after a confirmation', async () => {
  const { page, click, faults } = await openActor('orders', 'o21');
  const actor: any = app.actor(Order, 'o21');
  await click('Pause');
  await page.locator('h1', { hasText: 'Paused' }).waitFor();
  await click('Edit…');
  await page.getByLabel('Context').fill('{');
  await click('Save');
  await page.locator('dialog .notice', { hasText: 'not valid' }).waitFor();
  await page.getByLabel('Context').fill('');
  // Digits and slashes are also shortcuts.
  await page.getByLabel('Context').pressSequentially('{"cents":1234,"note":"n/a"}');
  await page.getByLabel('State', { exact: true }).fill('open');
  await save(page, 'edit');
  await click('Save');
  await outcome(page, 'Edited');
  expect(await actor.edit({})).toMatchObject({ state: 'open', context: { cents: 1234, note: 'n/a' } });
  await click('Resume');
  await page.locator('.messages').getByText('resume', { exact: true }).waitFor();
  await page.getByRole('button', { name: 'Pause' }).waitFor();

  await click('Delete…');
  await click('Close');
  expect((await actor.get()).status.phase).toBe('open');
  await click('Delete…');
  await click('Delete');
  await page.locator('h1', { hasText: 'Does not exist' }).waitFor();
  await click('Erase…');
  await save(page, 'erase');
  await click('Erase');
  await outcome(page, 'Erased');
  await expect(app.history(Order, 'o21')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(faults()).toEqual([]);
});

test('a kind that is too large to watch is counted, and the page holds only a few of its actors', async () => {
  injectLimits(CENSUS_LIMITS, { watched: 20, page: 7 });
  const { page, faults } = await open('map?');
  await page.locator('section[aria-label=Order] h2', { hasText: '40 actors.' }).waitFor();
  const row = page.locator('section[aria-label=Order] [aria-label=shipped]');
  expect([await row.locator('b').textContent(), await row.locator('a').count()]).toEqual(['27', 8]);
  await save(page, 'large');
  expect(faults()).toEqual([]);
});

test.each([false, true])('a dashboard with allowSend: %s has no buttons that repair', async (allowSend) => {
  const { page } = await openPage(browser, (await app.dashboard({ allowSend })).url);
  await page.locator('.cause').first().waitFor();
  expect(await page.locator('.cause button').count()).toBe(0);
  await page.locator('.cause nav a').first().click();
  await page.locator('.vitals').waitFor();
  expect(await page.locator('.repairs').count()).toBe(0);
  expect(await page.getByRole('link', { name: 'Send', exact: true }).count()).toBe(Number(allowSend));
});

test('the search finds a failure by the ID of its cause', async () => {
  const { page } = await open();
  const cause = await page.locator('.cause', { hasText: 'no truck' }).getAttribute('aria-label');
  await page.getByLabel('Search').fill(cause!);
  await page.locator('.cause', { hasText: 'cannot add' }).waitFor({ state: 'detached' });
  expect(await page.locator('.cause h3').allTextContents()).toEqual(['Order stopped by an error in ship']);
});

test('an actor that an error has stopped is stuck, with its stack', async () => {
  const { page } = await openActor('orders', 'o1');
  await page.locator('.vitals', { hasText: /HealthStuck.*no truck for 201/ }).waitFor();
  await page.getByLabel('Failed work').getByText('bookTruck').first().waitFor();
  await save(page, 'stopped');
});

test.each([
  ['no truck', 12],
  ['cannot add', 2],
])('a retry of "%s" before the fix says that the work has failed again', async (hasText, count) => {
  const { page, click } = await open();
  await page.locator('.cause', { hasText }).getByRole('button', { name: 'Retry all…' }).click();
  await click('Retry');
  await page
    .locator('.operation', {
      hasText: new RegExp(`Failed again.*${count} of ${count} actors${count} actors have`),
    })
    .waitFor();
  await save(page, 'failed-again');
});

test('after the fix, the buttons retry one actor and cancel the work of another', async () => {
  isBroken = false;
  const { page, click, faults } = await openActor('wallets', 'bob');
  await click('Retry');
  await outcome(page, 'Redelivered 2 messages');
  expect(await Wallet.of(app, 'bob').balance()).toBe(409);
  await click('Retry');
  await outcome(page, 'Nothing to retry');
  const order = await openActor('orders', 'o0');
  await order.click('Cancel work…');
  await order.click('Cancel the work');
  await outcome(order.page, 'Cancelled');
  expect(faults()).toEqual([]);
});

test('a whole cause is retried after a confirmation, with its progress', async () => {
  const { page, click, faults } = await open();
  const cause = page.locator('.cause', { hasText: 'no truck' });
  await cause.getByRole('button', { name: 'Retry all…' }).click();
  await page.getByRole('dialog', { name: 'Retry 11 actors?' }).waitFor();
  await click('Retry');
  await page.locator('.operation', { hasText: /Retried.*11 of 11 actorsNo work has failed again/ }).waitFor();
  await cause.waitFor({ state: 'detached' });
  await page.locator('.census [aria-label=Order] .bar', { hasText: 'shipped38' }).waitFor();
  await save(page, 'retried');
  expect(faults()).toEqual([]);
});
