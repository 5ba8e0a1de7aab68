// A callback that outlives its handler or mutation is reported, and does not end the process.
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { defineHandlers, serve } from '../../../library/actors/index.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };

function runProgram(...args: string[]) {
  const hook = join(__dirname, '../../support/typescript-hook.cjs');
  const options = { encoding: 'utf8', env: process.env } as const;
  return spawnSync(process.execPath, [hook, './late-scope-process.ts', ...args], options);
}

test('the error of a late use can be caught, and does not end the process otherwise', () => {
  expect(runProgram()).toMatchObject({ status: 0, stdout: 'caught GONE\nUnawaitedCall, 0 listeners\n' });
});

test('another unhandled rejection at the same moment still ends the process', () => {
  expect(runProgram('a bug')).toMatchObject({ status: 1, stderr: expect.stringContaining('Error: a bug') });
});

test.each(['handlers', 'mutations'])('a late write to the state of %s is reported', async (sort) => {
  const lists: unknown[][] = [];
  const pay = ({ state }: any) => void lists.push(state.paid);
  const Shop: any = defineHandlers({ kind: 'Shop', state: { paid: [] }, [sort]: { pay } } as any);
  const onError = jest.fn();
  await using app = await serve({ kinds: [Shop], time: 'virtual', logger, onError });
  const report = [{ code: 'GONE', message: expect.stringMatching(/^"pay" cannot change/) }, { name: 'pay' }];
  for (const [runs, delayMs, added, reports] of [
    [1, 1, [], 0],
    [20, 1, [1], 4],
    [1, 5_000, [NaN], 1],
  ] as const) {
    for (let run = 0; run < runs; run += 1) await Shop.of(app, 'a').pay();
    await app.advance(delayMs);
    for (const list of lists.splice(0)) list.push(...added);
    await app.advance('11s');
    expect(onError.mock.calls.splice(0)).toMatchObject(Array(reports).fill(report));
  }
  expect(await app.actor(Shop, 'a').get()).toMatchObject({ status: { state: { paid: [] } } });
});
