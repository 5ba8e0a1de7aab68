// The booking example and its page, from the installed package, as two replicas on a plain nats-server. Each replica
// is killed in turn while it serves every caller, and while their payments and the responses to their events are pending.
import { once } from 'node:events';
import { createServer, request as forward, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import type { Browser } from 'playwright-core';
import { remoteActor } from 'troupe/browser';
import type { Booking } from '../../examples/kinds/booking.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { type ExampleService, installExample, type Program } from '../support/example-service.ts';
import { INSTALL_TIMEOUT_MS } from '../support/installed-package.ts';
import { until } from '../support/real-cluster.ts';

const CALLERS = 20;
const WAIT_MS = 80_000;

let example: ExampleService;
let browser: Browser;
const replicas: Program[] = [];
/** The replica that gets all requests. */
let chosen = 0;
/** While it is set, the provider does not answer, and the balancer withholds the responses to events. */
let gate: Promise<void> | undefined;
let withheld = 0;
/** By booking, the idempotency key of each request to the provider. */
const charges = new Map<string, string[]>();

const provider = createServer(async (request, response) => {
  const { booking } = (await json(request)) as { booking: string };
  const key = String(request.headers['idempotency-key']);
  charges.set(booking, [...(charges.get(booking) ?? []), key]);
  await gate;
  response.end(`receipt ${key}`);
});

const balancer = createServer((request, response) => {
  const { method, headers } = request;
  const upstream = forward(
    new URL(request.url!, replicas[chosen]!.url),
    { method, headers },
    async (answer) => {
      answer.on('error', () => response.destroy());
      if (gate && method === 'POST') {
        withheld += 1;
        await gate;
        response.writeHead(502).end();
      } else answer.pipe(response.writeHead(answer.statusCode!, answer.headers));
    },
  );
  upstream.on('error', () => (response.headersSent ? response.destroy() : response.writeHead(502).end()));
  response.on('close', () => upstream.destroy());
  request.pipe(upstream);
});

const urlOf = (server: Server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`;

async function startReplica(index: number): Promise<void> {
  replicas[index] = await example.startReplica({ PAYMENT_URL: urlOf(provider), PORT: '0' });
}

beforeAll(async () => {
  [example, browser] = await Promise.all([installExample('booking', ['kinds']), launchBrowser()]);
  for (const server of [provider, balancer]) await once(server.listen(0, '127.0.0.1'), 'listening');
  await Promise.all([0, 1].map(startReplica));
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await browser?.close();
  await example?.remove();
  for (const server of [provider, balancer]) server.close().closeAllConnections();
});

function caller(id: string) {
  const booking = remoteActor<typeof Booking>(`${urlOf(balancer)}/actors/bookings/${id}`);
  const states: unknown[] = [];
  let revision = -1;
  const { unsubscribe } = booking.subscribe((snapshot) => {
    if (snapshot.revision !== revision) states.push(snapshot.value);
    revision = snapshot.revision;
  });
  return { id, booking, states, unsubscribe };
}

const untilTrue = (what: string, check: () => boolean) =>
  until(what, async () => check() || undefined, WAIT_MS);

test.each([0, 1])(
  'nothing is lost or repeated when replica %i is killed',
  async (victim) => {
    chosen = victim;
    const callers = Array.from({ length: CALLERS }, (_, index) => caller(`cus_${victim}_${index}`));
    const expiring = caller(`expiring${victim}`);
    const { page, errors } = await openPage(browser, `${urlOf(balancer)}/#page${victim}`);
    page.setDefaultTimeout(WAIT_MS);
    const shows = (state: string) => page.locator('output', { hasText: state }).waitFor();
    try {
      await untilTrue('the streams are open', () =>
        [...callers, expiring].every(({ states }) => states.length > 0),
      );
      await page.getByText('Hold').click();
      await shows('held');
      await Promise.all(callers.map(({ booking }) => booking.send({ type: 'hold', cents: 1_200 })));
      // A stream that reconnects starts with the current snapshot.
      await untilTrue('the streams show the holds', () =>
        callers.every(({ states }) => states.includes('held')),
      );

      let open = () => {};
      withheld = 0;
      gate = new Promise((resolve) => {
        open = resolve;
      });
      // If either event were applied again, it would fail or resolve to false, since its state has been left.
      const paid = Promise.all(
        callers.map(({ booking }) => booking.ask({ type: 'pay', card: 'visa' }, { until: 'paid' })),
      );
      await page.getByText('Pay').click();
      await shows('charging');
      const ids = [`page${victim}`, ...callers.map(({ id }) => id)];
      await untilTrue('the provider has every charge', () => ids.every((id) => charges.has(id)));
      const held = expiring.booking.send({ type: 'hold', cents: 1_200, holdMs: 1_000 });
      await untilTrue('every event is committed', () => withheld >= CALLERS + 2);
      await untilTrue(
        'the streams show every event',
        () => expiring.states.includes('held') && callers.every(({ states }) => states.includes('charging')),
      );
      replicas[victim]!.child.kill('SIGKILL');
      await page.getByText('Connecting').waitFor();
      chosen = 1 - victim;
      gate = undefined;
      open();

      const receipts = (await paid).map(({ context }) => context.receipt);
      await shows('paid');
      receipts.unshift((await page.locator('#receipt').textContent())!);
      expect(ids.map((id) => [...new Set(charges.get(id))].map((key) => `receipt ${key}`))).toEqual(
        receipts.map((one) => [one]),
      );
      expect(new Set(receipts).size).toBe(ids.length);
      // The killed replica ran some of the payments, which the other one has repeated under their keys.
      expect(ids.some((id) => charges.get(id)!.length > 1)).toBe(true);
      expect(await held).toBe(true);
      await untilTrue('the streams have caught up', () =>
        [...callers, expiring].every(({ states }) => /paid|expired/.test(`${states.at(-1)}`)),
      );
      expect(callers.map(({ states }) => states)).toEqual(
        callers.map(() => ['free', 'held', 'charging', 'paid']),
      );
      expect(expiring.states).toEqual(['free', 'held', 'expired']);

      await page.getByText('Cancel').click();
      await shows('refundDue');
      expect(await page.locator('[role=alert], em').count()).toBe(0);
      // Chromium logs every request that fails.
      expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([]);
    } finally {
      for (const { unsubscribe } of [...callers, expiring]) unsubscribe();
      await page.context().close();
    }
    await startReplica(victim);
  },
  300_000,
);
