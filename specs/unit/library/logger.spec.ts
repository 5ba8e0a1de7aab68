// The `logger` option receives calls in pino's form.
import { defineHandlers, serve } from 'troupe/actors';
import { startCluster } from '../../../index.ts';
import { traceOf } from '../../../library/logger.ts';

test('fields come before the message, and an Error is passed as err', () => {
  const logger = { debug: jest.fn(), info: jest.fn(), warn: jest.fn(), error: jest.fn() };
  const error = new Error('disk full');
  traceOf({ logger }).with({ host: 'h1' }).log('warn', 'write failed', { key: 'a', error });
  expect(logger.warn.mock.calls).toEqual([[{ host: 'h1', key: 'a', err: error }, 'write failed']]);
  expect(logger.warn.mock.contexts[0]).toBe(logger);
});

test('an incomplete logger is rejected', async () => {
  await expect(startCluster({ logger: { info() {} } as never })).rejects.toThrow(/logger:? must/);
});

function fail(): never {
  throw new Error('disk full');
}

test.each([
  ['throws', fail],
  ['rejects', async () => fail()],
])('a logger that %s is reported once, and stops no work', async (_, method) => {
  const warning = jest.spyOn(process, 'emitWarning').mockImplementation(() => {});
  const log = jest.fn(method);
  const Chore = defineHandlers({
    kind: 'Chore',
    state: {},
    handlers: { fail, alsoFail: fail, run: () => 1 },
  });
  await using app = await serve({
    kinds: [Chore],
    time: 'virtual',
    logger: { debug: log, info: log, warn: log, error: log },
  });
  for (const type of ['fail', 'alsoFail'] as const) await app.actor(Chore, 'a').send({ type });
  expect(await Chore.of(app, 'a').run()).toBe(1);
  expect(log.mock.calls.length).toBeGreaterThan(1);
  expect(warning.mock.calls).toMatchObject([
    [expect.stringContaining('logger'), { detail: expect.stringContaining('disk full') }],
  ]);
  warning.mockRestore();
});

test('without a logger, a cluster writes the exceptions of a kind to standard error, and nothing else', async () => {
  const write = jest.spyOn(process.stderr, 'write').mockImplementation(() => true);
  try {
    const Tab = defineHandlers({ kind: 'Tab', state: {}, handlers: { add: async () => fail() } });
    await using cluster = await startCluster({ definitions: [Tab], time: 'virtual' });
    await cluster.advance('1m');
    expect(write.mock.calls).toEqual([]);
    await expect(Tab.of(cluster, 'a').add()).rejects.toThrow('disk full');
    expect(write.mock.calls).toEqual([[expect.stringMatching(/"level":"warn".*disk full/)]]);
  } finally {
    write.mockRestore();
  }
});
