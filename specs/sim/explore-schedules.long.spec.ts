// `explore` with named timers and schedules. Its cost follows the number of timers that fire, and not the time between them.
import { explore } from '../../lab/index.ts';
import { defineHandlers } from '../../library/actors/index.ts';

test.each(['0 0 31L * *', '@yearly'])('each run with the schedule %s comes to rest', async (cron) => {
  const Plan = defineHandlers({
    kind: 'Plan',
    state: { bills: 0 },
    schedules: { bill: { cron, event: { type: 'bill' } } },
    mutations: { subscribe() {}, bill: ({ state }) => ++state.bills },
  });
  const { summary } = await explore(
    { kinds: [Plan], ids: { Plan: ['a'] }, events: { Plan: ['subscribe'] }, atRest() {} },
    { runs: 4 },
  );
  expect(summary).toContain('PASS explore: 4 runs');
  expect(summary).not.toContain('ended before');
});

describe('without a list of events', () => {
  const LEFT_OUT = expect.stringContaining('Timers and schedules call Auction.close, so clients did not.');
  const reportOf = (options: any, own = {}) =>
    explore(
      {
        kinds: [defineHandlers({ kind: 'Auction', state: { bidAt: 0, closedAt: 0 }, ...options })],
        ids: { Auction: ['a'] },
        ...own,
      },
      { runs: 20, maxFailures: 1, depth: 6 },
    ).catch((error) => error.report ?? Promise.reject(error));
  const close = ({ state, now }: any) => {
    state.closedAt ||= now;
  };
  const bidding =
    (delay: any) =>
    ({ state, now, timers, refuse }: any) => {
      if (state.closedAt) refuse('closed');
      state.bidAt = now;
      if (delay !== undefined) timers.set('end', delay).close();
    };
  const waits = ({ actors }: any) =>
    actors('Auction').every(
      ({ context: { bidAt, closedAt } }: any) => !closedAt || (bidAt && closedAt - bidAt >= 29_000),
    );
  const schedules = { end: { cron: '@daily', event: { type: 'close' } } };

  test.each([
    ['a mutation of a timer', { mutations: { close, bid: bidding('30s') } }],
    ['a handler of a timer', { handlers: { bid: bidding('30s'), close } }],
    ['a timer that is due at once', { mutations: { bid: bidding(0), close } }],
    ['a schedule', { mutations: { close, bid: bidding(undefined) }, schedules }],
  ])('clients leave out %s, and a warning names it', async (_, options) => {
    const always = ({ calls }: any) => calls.every(({ event }: any) => event.type !== 'close');
    const { failures, warnings } = await reportOf(options, { always });
    expect([failures, warnings]).toEqual([[], expect.arrayContaining([LEFT_OUT])]);
  });

  test('a correct auction passes, and one whose timer is too short fails through that timer', async () => {
    const withTimer = (delay: any) =>
      reportOf({ mutations: { bid: bidding(delay), close } }, { always: waits });
    expect((await withTimer('30s')).failures).toEqual([]);
    const story = (await withTimer('3s')).failures[0].story.map(({ text }: any) => text).join('\n');
    expect(story).toContain('calls bid');
    expect(story).not.toContain('a client calls close');
  });

  test.each([
    ['only it sets its timer', { mutations: { bid() {}, close: bidding('30s') } }, {}],
    ['only it creates the actor of its schedule', { mutations: { close }, schedules }, {}],
    [
      'events lists it after all',
      { mutations: { bid: bidding('30s'), close } },
      { events: { Auction: ['bid', 'close'] } },
    ],
  ])('clients call a method if %s', async (_, options, own) => {
    const always = ({ calls }: any) => calls.filter(({ event }: any) => event.type === 'close').length < 2;
    const { failures, warnings } = await reportOf(options, { always, ...own });
    expect(failures).toMatchObject([{ check: 'always' }]);
    expect(warnings).not.toContainEqual(LEFT_OUT);
  });
});
