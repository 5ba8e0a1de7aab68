// The `logger` option receives calls in pino's form.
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
