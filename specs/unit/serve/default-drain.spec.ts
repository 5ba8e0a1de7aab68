// How long a shutdown waits without the option `drain`.
import { defineHandlers, serve } from '../../../library/actors/index.ts';
import { drainMsOf } from '../../../library/actors/options.ts';

test('the default is 25 seconds, and 0 turns it off', () => {
  expect([undefined, 0, '1m'].map((drain) => drainMsOf(drain))).toEqual([25_000, 0, 60_000]);
});

test.each([
  [undefined, []],
  ['1m', ['the drain ends with work that has not finished']],
])('in memory with drain %s, a handler that never ends leads to %j', async (drain, expected) => {
  const Job = defineHandlers({ kind: 'Job', state: {}, handlers: { run: () => new Promise(() => {}) } });
  const warnings: string[] = [];
  const warn = (_fields: object, message: string) => void warnings.push(message);
  const logger = { debug() {}, info() {}, warn, error: warn };
  const app = await serve({ kinds: [Job], time: 'virtual', drain, logger });
  await app.actor(Job, 'a').send({ type: 'run' });
  await app.close();
  expect(warnings).toEqual(expected);
});
