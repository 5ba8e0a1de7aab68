// The verdicts of `testNats` on races, outages and the consumers of dead processes, and its cleanup after a signal.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NatsTestOptions, testNats } from 'troupe/lab';
import { procText } from '../../lab/programs/process.ts';
import { poll } from '../../messaging/retry.ts';
import { systemClock } from '../../messaging/system/clock.ts';
import { newerServer } from '../support/newer-server.ts';
import { resultOf } from '../support/program-result.ts';

jest.setTimeout(300_000);

type Options = Partial<NatsTestOptions>;
const RACE = 'second-instance:race:put:seats:1';
const orders = ['bob', 'eve'].map((buyer) => ({ seat: 'a1', buyer }));
const requests = { messages: orders.map((data) => ({ request: 'buy', data })) };

const optionsOf = (traits: string, fault: string): NatsTestOptions => ({
  command: [process.execPath, 'specs/support/nats-programs/seats.mjs', ...traits.split(' ')],
  streams: [
    { name: 'ORDERS', subjects: ['orders'] },
    { name: 'ANSWERS', subjects: ['answers.*'] },
  ],
  buckets: [{ name: 'seats' }],
  messages: orders.map((data) => ({ publish: 'orders', data })),
  only: [fault],
  idleMs: 400,
  settleMs: 3_000,
  env: { ...newerServer },
});

test.concurrent.each<[string, string, Options]>([
  ['concurrent', 'burst', {}],
  ['concurrent staggers', 'burst', {}],
  ['stamps', RACE, {}],
  ['lists conditional', RACE, {}],
  ['plain', RACE, requests],
])('fails a double sale by the %s seller under %s', async (traits, fault, options) => {
  const { verdict, runs } = await resultOf(testNats({ ...optionsOf(traits, fault), ...options }));
  expect(verdict).toBe('failed');
  expect(runs[0]!.differences.map(({ message }) => message).join()).toMatch(
    /sold has true, but false.* nearest serial order \(messages \d, \d\)/,
  );
});

test.concurrent.each<[string, string, Options]>([
  ['conditional concurrent staggers', 'burst', {}],
  ['conditional stamps', RACE, {}],
  ['conditional thanks', RACE, requests],
  ['conditional tuple', RACE, {}],
  ['conditional counts', 'second-instance:race:put:seats:2', { check: ['true'] }],
  ['conditional persists', 'outage:3s', {}],
])('passes the %s seller under %s', async (traits, fault, options) => {
  const { runs } = await testNats({ ...optionsOf(traits, fault), ...options });
  expect(runs).toMatchObject([{ outcome: 'passed', differences: [] }]);
});

const driven = { messages: [], driver: optionsOf('drives', '').command, runs: 1 };

test.concurrent.each<[string, string, Options, string]>([
  ['conditional counts', 'second-instance:race:put:seats:2', {}, 'conditional writes to separate keys'],
  ['tuple', RACE, {}, 'one of its items varies'],
  ['thanks', RACE, requests, 'may have been no error'],
  ['plain', 'second-instance', driven, "races between a driver's messages were not tested"],
])('has a gap with the %s seller under %s', async (traits, fault, options, gap) => {
  const { verdict, gaps } = await resultOf(testNats({ ...optionsOf(traits, fault), ...options }));
  expect(gaps).toContainEqual(expect.stringContaining(gap));
  expect(verdict).toBe('untested');
});

test.concurrent('the default outage uses up the reconnects of nats.js', async () => {
  const [run] = (await resultOf(testNats(optionsOf('conditional', 'outage')))).runs;
  expect(run!.fault).toMatchObject({ id: 'outage:30s', type: 'disconnect' });
  expect(run!.differences[0]).toMatchObject({ type: 'never-resumed', message: 'is not connected' });
});

test.concurrent.each([
  ['own expires', false],
  ['own', true],
])('passes a kill with the consumer "%s", and warns of a pile: %s', async (traits, pilesUp) => {
  const { verdict, warnings } = await testNats(optionsOf(traits, 'kill:put:seats:1'));
  expect([verdict, warnings.some((one) => one.includes('pile up'))]).toEqual(['passed', pilesUp]);
});

test.concurrent('SIGTERM ends the caller, and leaves no process and no directory', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'sim-nats-spec-'));
  const options = { ...optionsOf('', 'kill'), command: ['sleep', '601'], settleMs: 100_000 };
  const script = `import('troupe/lab').then(({ testNats }) => testNats(${JSON.stringify(options)}))`;
  const caller = spawn(process.execPath, ['-e', script], { env: { ...process.env, TMPDIR: directory } });
  const commands = () =>
    readdirSync('/proc')
      .filter((pid) => procText(`/proc/${pid}/environ`).includes(directory))
      .map((pid) => procText(`/proc/${pid}/comm`).trim());
  const polling = { clock: systemClock(), delayMs: 200, withinMs: 90_000 };
  await poll(
    polling,
    undefined,
    () => commands().filter((name) => name === 'sleep').length === 4 || undefined,
  );
  const started = commands();
  caller.kill('SIGTERM');
  expect(await once(caller, 'exit')).toEqual([null, 'SIGTERM']);
  expect(started).toContain('sleep');
  await poll(polling, undefined, () => commands().length === 0 || undefined);
  expect([...commands(), ...readdirSync(directory)]).toEqual([]);
  rmSync(directory, { recursive: true });
});
