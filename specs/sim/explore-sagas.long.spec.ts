// `explore` on handlers that call other actors, and the payout of the guide to handlers under faults.
import { readFileSync } from 'node:fs';
import { transformSync } from '@swc/core';
import { setup } from 'xstate';
import { encodeReplay } from '../../lab/explore/steps.ts';
import { type ExploredState, type ExploreTools, explore } from '../../lab/index.ts';
import { defineHandlers, defineKind } from '../../library/actors/index.ts';
import { failedReport } from './support/explored-shop.ts';

describe("the guide's payout", () => {
  const guide = readFileSync('docs/guides/handlers.md', 'utf8');
  const text = /## Undo a call\n.*?```ts\n(.*?)const app = /s.exec(guide)![1]!;
  const pay = { type: 'pay', input: { to: 'savings', cents: 30 } };
  const refund = 'send(Wallet, id).credit(cents);';
  const rethrow = 'if (!(error instanceof Declined)) throw error;';
  const sum = (amounts: number[]) => amounts.reduce((total, cents) => total + cents, 0);

  /** `seen` gets each fault of the bank, and each outcome of a payout. */
  function payouts(program: string, seen = new Set<unknown>()) {
    const { code } = transformSync(program, {
      jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
      module: { type: 'commonjs' },
    });
    const evaluate = new Function(
      'require',
      'exports',
      `${code}; return { Wallet, Payout, Declined, bank };`,
    );
    return ({ sometimes, sleep }: ExploreTools) => {
      const { Wallet, Payout, Declined, bank } = evaluate(require, {});
      const transfers = new Map<string, number>();
      const happens = (fault: string) => sometimes(fault) && seen.add(fault);
      bank.transfer = async ({ cents, idempotencyKey: key }: any) => {
        if (happens('down')) throw new Error('503');
        if (!transfers.has(key)) transfers.set(key, happens('declined') ? 0 : cents);
        if (happens('slow')) await sleep(15_000);
        if (happens('reset')) throw new Error('connection reset');
        if (transfers.get(key) === 0) throw new Declined('declined');
      };
      const Employer = defineHandlers({
        kind: 'Employer',
        state: { cents: 0 },
        mutations: {
          fund({ state, id, send }: any) {
            state.cents += 50;
            send(Wallet, id).credit(50);
          },
        },
      });
      return {
        kinds: [Wallet, Payout, Employer],
        ids: { Payout: ['a'], Employer: ['a'] },
        events: { Wallet: [], Employer: ['fund'], Payout: [pay] },
        atRest({ actors, calls }: ExploredState) {
          const total = (kind: string, field: string) =>
            sum(actors<any>(kind).map(({ context }) => context[field]));
          for (const { reply, outcome } of calls) seen.add(reply ?? outcome);
          const paid = sum([...transfers.values()]);
          return (
            paid === total('Payout', 'paid') && paid + total('Wallet', 'cents') === total('Employer', 'cents')
          );
        },
      };
    };
  }

  test('keeps every cent under crashes and faults of the bank, and leaves nothing for review', async () => {
    const seen = new Set();
    const { warnings } = await explore(payouts(text, seen), { runs: 40, depth: 6 });
    expect(warnings).toEqual([]);
    expect([...seen]).toEqual(
      expect.arrayContaining(['down', 'declined', 'slow', 'reset', 'paid', 'refunded', 'refused']),
    );
  }, 300_000);

  test.each([
    ['refunds after any error', rethrow, '', 'reset'],
    ['refuses after the refund', "return 'refunded'", "refuse('declined')", 'declined'],
  ])(
    'loses count if it %s',
    async (_, right, wrong, fault) => {
      const replay = encodeReplay({
        kinds: 'Employer,Payout,Wallet',
        steps: [
          { type: 'send', kind: 'Employer', id: 'a', event: { type: 'fund' } },
          { type: 'settle' },
          { type: 'choice', subject: fault, choice: 'sometimes', skip: 0 },
          { type: 'send', kind: 'Payout', id: 'a', event: pay },
        ],
      });
      expect((await explore(payouts(text), { replay })).warnings).toEqual([]);
      const { failure } = await failedReport(payouts(text.replace(right, wrong)), { replay });
      expect(failure.check).toBe('atRest');
    },
    300_000,
  );

  test('fails without an invariant if it refunds with a call and rethrows', async () => {
    const bare = (program: string) => {
      const app = payouts(program);
      return (tools: ExploreTools) => ({ ...app(tools), atRest: undefined });
    };
    const wrong = bare(
      text.replace(refund, '').replace(rethrow, `await call(Wallet, id).credit(cents); ${rethrow}`),
    );
    const { check, message, replay } = (await failedReport(wrong)).failure;
    expect(check).toBe('repeated-work');
    expect(message).toMatch(/^pay of Payout a skipped a call .*: credit of Wallet a\n/);
    expect((await failedReport(wrong, { replay })).failure.message).toBe(message);
    expect((await explore(bare(text), { replay })).warnings).toEqual([]);
  }, 300_000);
});

describe('a call that goes wrong', () => {
  const few = { runs: 1, depth: 1, faults: [] };
  const Wallet = defineHandlers({
    kind: 'Wallet',
    state: { cents: 0 },
    queries: { balance: ({ state }) => state.cents },
    mutations: { credit: ({ state }) => (state.cents += 1), debit: ({ refuse }) => refuse('no funds') },
  });
  type Body = (wallet: (id?: string) => any, scope: any) => Promise<unknown>;
  const pause = () => new Promise((resolve) => setTimeout(resolve, 500));
  function appOf(body: Body) {
    const pay = (scope: any) => body((id = 'w') => scope.call(Wallet, id), { ...scope });
    const Payout = defineHandlers({
      kind: 'Payout',
      state: {},
      retry: { attempts: 2 },
      mutations: { open() {} },
      handlers: { pay },
    });
    return { kinds: [Wallet, Payout], events: { Wallet: [], Payout: ['pay'] } };
  }
  const onlyAtFirst =
    (method: string): Body =>
    async (wallet, { attempt }) => {
      if (attempt > 1) return;
      await wallet()[method]();
      throw new Error('503');
    };
  /** An exploration passes only if some call is accepted. */
  const once = {
    replay: encodeReplay({
      kinds: 'Payout,Wallet',
      steps: ['open', 'pay'].map((type) => ({ type: 'send', kind: 'Payout', id: 'a', event: { type } })),
    }),
  };
  const unawaited = /did not await a call that failed: debit of Wallet w \(.*no funds/;

  test.each<[string, Body, string, RegExp]>([
    [
      'a skipped call beside a repeated one',
      (wallet, scope) =>
        wallet()
          .credit()
          .then(() => onlyAtFirst('credit')(wallet, scope)),
      'repeated-work',
      /skipped a call .*: credit of Wallet w/,
    ],
    [
      'an unawaited call that fails after the end',
      async (wallet) => void wallet().debit(),
      'exception',
      unawaited,
    ],
    [
      'an unawaited call that fails before the end',
      async (wallet) => {
        wallet().debit();
        await pause();
      },
      'exception',
      unawaited,
    ],
    [
      'a late send',
      async (_, { send }) => void pause().then(() => send(Wallet, 'w').credit()),
      'exception',
      /"pay" .*send "credit"/,
    ],
  ])('%s fails with or without an invariant, unless it is accepted', async (_, body, check, message) => {
    const { failure } = await failedReport(appOf(body), few);
    expect(failure).toMatchObject({
      check,
      message: expect.stringMatching(message),
      source: expect.stringContaining('explore-sagas'),
    });
    const app = { ...appOf(body), always: ({ deadLetters }: ExploredState) => deadLetters.length === 0 };
    const { name, replay } = failure;
    expect((await failedReport(app, { replay })).failure).toEqual(failure);
    expect((await explore(app, { replay, accept: [name!] })).summary).toContain(`Accepted: ${name}: `);
  });

  test("an effect's unawaited call fails", async () => {
    const machine = setup({}).createMachine({
      initial: 'idle',
      states: { idle: { on: { go: 'paying' } }, paying: { entry: 'pay' } },
    } as any);
    const pay = async (_: unknown, { send }: any) => void send(Wallet, 'w', { type: 'missing' });
    const Payout = defineKind({ kind: 'Payout', machine, effects: { pay } } as any);
    const { failure } = await failedReport(
      { kinds: [Wallet, Payout], events: { Wallet: [], Payout: ['go'] } },
      few,
    );
    expect(failure.message).toMatch(/^pay of Payout . did not await a call that failed: missing of Wallet w/);
  });

  test.each<[string, Body]>([
    [
      'a branch of Promise.all that outlives its attempt',
      (wallet, { attempt }) =>
        Promise.all([
          pause().then(() => wallet().credit()),
          attempt === 1 && Promise.reject(new Error('503')),
        ]),
    ],
    ['a skipped query', onlyAtFirst('balance')],
    ['a skipped call that was refused', onlyAtFirst('debit')],
    ['an unawaited call that succeeds', async (wallet) => void wallet().credit()],
    [
      'a failure that is ignored on purpose',
      async (wallet) =>
        void wallet()
          .debit()
          .catch(() => {}),
    ],
    ['the loser of Promise.any', (wallet) => Promise.any([wallet().credit(), wallet().debit()])],
    [
      'several refusals in Promise.all',
      (wallet, { refuse }) =>
        Promise.all(
          ['v', 'w', 'w'].map((id) =>
            wallet(id)
              .debit()
              .catch(() => refuse('no')),
          ),
        ),
    ],
  ])('%s passes', async (_, body) => {
    expect((await explore(appOf(body), once)).failures).toEqual([]);
  });

  test.each<[string, Body]>([
    ['no other call', async () => {}],
    ['a call to another actor', (wallet) => wallet('v').credit()],
    ['a query', (wallet) => wallet().balance()],
    [
      'a refused call',
      (wallet) =>
        wallet()
          .debit()
          .catch(() => {}),
    ],
    ['a skipped call of the same method', async (wallet, { attempt }) => attempt === 1 && wallet().credit()],
  ])('a skipped call beside %s is a warning', async (_, before) => {
    const app = appOf((wallet, scope) =>
      before(wallet, scope).then(() => onlyAtFirst('credit')(wallet, scope)),
    );
    expect((await explore(app, once)).warnings).toContainEqual(
      expect.stringMatching(/skipped a call .*: credit of Wallet w/),
    );
  });

  test('an exception after an applied call is a warning', async () => {
    const { warnings } = await explore(
      appOf((wallet) =>
        wallet()
          .credit()
          .then(() => wallet().debit()),
      ),
      once,
    );
    expect(warnings).toContainEqual(expect.stringMatching(/threw after a call.*: credit of Wallet w$/));
  });
});
