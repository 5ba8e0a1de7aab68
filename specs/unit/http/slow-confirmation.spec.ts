// The error of a call reaches its HTTP caller or the list of failures, also if the request is held no longer.
import { defineHandlers, serve } from 'troupe/actors';
import { Confirmations } from '../../../actors/machines/handlers/confirmations.ts';
import { remoteActor } from '../../../browser/index.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';
import { SILENT } from './site.ts';

const ACTOR = 'http://site.test/actors/wallets/a';

afterEach(() => jest.restoreAllMocks());

type Caller = (fetch: (url: string, init: RequestInit) => Promise<Response>) => Promise<unknown>;

const CALLERS: Record<string, Caller> = {
  'page.call': (fetch) => (remoteActor(ACTOR, { fetch }) as any).call.pay(),
  'page.ask': (fetch) => (remoteActor(ACTOR, { fetch }) as any).ask({ type: 'pay' }),
  async 'plain HTTP'(fetch) {
    const headers = { 'content-type': 'application/json' };
    const url = `${ACTOR}/ask?until=returned&withinMs=57000`;
    throw await (await fetch(url, { method: 'POST', headers, body: '{"type":"pay"}' })).json();
  },
};

/** The caller is refused after its first request, so no repeat can fetch the error. */
async function endOf(caller: string, failsAfterMs: number, confirmMs: number) {
  let fail!: (error: Error) => void;
  const failure = new Promise<void>((_, reject) => (fail = reject));
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: {},
    inputs: unchecked('pay'),
    handlers: { pay: () => failure },
  });
  await using app = await serve({ kinds: [Wallet], time: 'virtual', logger: SILENT });
  const { confirm } = Confirmations.prototype;
  jest.spyOn(Confirmations.prototype, 'confirm').mockImplementation(async function (this: any, ...args) {
    await this.owner.host.world.clock.sleep(confirmMs);
    return confirm.apply(this, args);
  });
  let requests = 0;
  const handler = app.handler({ authorize: () => ++requests === 1 });
  const told = CALLERS[caller]!((url, init) => handler(new Request(url, init))).catch(({ code }) => code);
  while (requests === 0) await new Promise(setImmediate);
  await app.advance(failsAfterMs);
  fail(new Error('no bank'));
  await app.advance('20s');
  return { told: await told, listed: (await app.failures()).map(({ reason }) => reason) };
}

test.each([
  ['page.call', 400, 200],
  ['page.ask', 400, 200],
  // The dead letter is stored meanwhile.
  ['page.call', 10, 1_500],
  ['page.ask', 10, 1_500],
  ['plain HTTP', 56_900, 2_200],
])('%s gets an error of %d ms whose confirmation takes %d ms', async (...args) => {
  expect(await endOf(...args)).toEqual({ told: 'STEP_FAILED', listed: [] });
});

test.each(['page.call', 'page.ask'])(
  'an error that comes after %s was told to repeat is listed',
  async (caller) => {
    expect(await endOf(caller, 600, 0)).toEqual({ told: 'TIMEOUT', listed: ['STEP_FAILED'] });
  },
);
