// The dashboard of an application without a cluster, in Chromium.
import type { Browser } from 'playwright-core';
import { type App, defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { Booking } from '../../examples/kinds/booking.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { Cart, cartMachine } from '../unit/http/cart.ts';

const Parcel = defineKind({ kind: 'Parcel', machine: cartMachine });
const Unused = defineKind({ kind: 'Unused', machine: createMachine({}) });
const MARKUP = '<img src=x>';

let browser: Browser;
let app: App;

jest.setTimeout(120_000);

beforeAll(async () => {
  [browser, app] = await Promise.all([launchBrowser(), serve({ kinds: [Booking, Cart, Parcel, Unused] })]);
  for (const id of ['b1', 'b2', 'b3']) await app.actor(Booking, id).send({ type: 'hold', cents: 5 });
  await app.actor(Booking, 'b3').send({ type: 'cancel' });
  await app.actor(Cart, 'c1').send({ type: 'add', cents: 5 });
  await app.actor(Parcel, { namespace: 'shop', id: 'p1' }).send({ type: 'pay' });
});
afterAll(() => Promise.all([browser?.close(), app?.close()]));

test('it shows kinds and states, and sends events', async () => {
  const { page, errors } = await openPage(browser, (await app.dashboard()).url);
  await page.getByRole('link', { name: 'Map' }).click();
  const row = (kind: string, state: string) =>
    page.locator(`section[aria-label=${kind}] [aria-label="${state}"]`);
  // The status of a Cart has no phase.
  await row('Cart', 'open').waitFor();
  await app.actor(Cart, 'c1').send({ type: 'pay' });
  await row('Cart', 'shipping.picking').waitFor();
  expect(await page.locator('.map h2').allTextContents()).toEqual([
    'Booking 3 actors',
    'Cart 1 actor',
    'Parcel 1 actor',
    'Unused 0 actors',
  ]);
  expect(await row('Booking', 'held').locator('b, strong').allTextContents()).toEqual(['2', 'b1', 'b2']);
  expect(await row('Parcel', 'shipping.picking').locator('.chip').textContent()).toBe('p1shop');
  expect(await page.locator('main').textContent()).not.toMatch(/node|workload|pod|not loaded/i);
  expect(await page.locator('select option').allTextContents()).toEqual([
    'All namespaces',
    'default',
    'shop',
  ]);

  await page.locator('.chip', { hasText: 'b1' }).click();
  await page.locator('.panel .state.current', { hasText: 'held' }).waitFor();
  await page.locator('.panel').getByText('Send an event').click();
  const send = async (outcome: string, event?: string) => {
    if (event) await page.getByLabel('Event as JSON').fill(event);
    await page.getByRole('button', { name: 'Send', exact: true }).click();
    await page.locator('.send .notice', { hasText: outcome }).waitFor();
  };
  await page.getByRole('button', { name: 'cancel', exact: true }).click();
  expect(await page.locator('.send button').allTextContents()).toEqual(['pay', 'cancel', 'Send']);
  await send('Applied');
  await page.locator('.state.current', { hasText: 'cancelled' }).waitFor();
  await send('Not handled in this state');
  await send('not valid JSON', MARKUP);
  expect(await page.locator('.send img').count()).toBe(0);

  await page.getByRole('link', { name: 'Map' }).click();
  await page.getByLabel('ID of a Cart').fill('cus_AbC/1');
  await page.getByLabel('ID of a Cart').press('Enter');
  await send('no refunds', '{ "type": "add", "cents": -1 }');
  await send('Applied', '{ "type": "add", "cents": 7 }');
  expect(await app.actor(Cart, 'cus_AbC/1').ask({ type: 'total' })).toBe(7);

  await page.getByRole('link', { name: 'Conversation' }).click();
  await page.locator('main').getByText('add').first().waitFor();
  await page.getByRole('link', { name: 'Timeline' }).click();
  await row('Booking', 'cancelled').waitFor();
  await page.getByLabel('Previous change').click();
  await page.locator('.connection', { hasText: 'Past' }).waitFor();
  await row('Booking', 'held').waitFor();
  expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([]);
});
