// The named pipes of commands, with the real mkfifo.
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { PipeSupply } from '../../../../drivers/runtime/containerd/pipe-supply.ts';
import { runProgram } from '../../../../messaging/system/programs.ts';

let root: string;
let run: jest.Mock;
let supply: PipeSupply;
const take = (container: string) => supply.take(join(root, container));

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'troupe-spec-'));
  for (const container of 'ab') mkdirSync(join(root, container));
  run = jest.fn(runProgram);
  supply = new PipeSupply(run);
});
afterEach(() => rmSync(root, { recursive: true }));

test('60 concurrent requests get private pipes in their own directories, from two runs of mkfifo', async () => {
  const containers = [...'ab'.repeat(30)];
  const pipes = await Promise.all(containers.map(take));
  expect(pipes.map(dirname)).toEqual(containers.map((name) => join(root, name)));
  expect(new Set(pipes.map((pipe) => statSync(pipe).ino)).size).toBe(60);
  expect(new Set(pipes.map((pipe) => statSync(pipe).mode.toString(8)))).toEqual(new Set(['10600']));
  expect(run).toHaveBeenCalledTimes(2);
});

test('the removal of the container with the spare pipes does not affect another', async () => {
  await take('a');
  const before = await take('b');
  rmSync(join(root, 'a'), { recursive: true });
  expect([before, await take('b')].map((pipe) => statSync(pipe).isFIFO())).toEqual([true, true]);
});

test('a request for a removed container fails alone, and the spare pipes stay in use', async () => {
  await take('a');
  const [failing, next] = [take('gone'), take('b')];
  await expect(failing).rejects.toThrow(/^cannot create its pipes on the node: .*gone.*$/);
  await next;
  expect(readdirSync(join(root, 'b'))).toHaveLength(1);
});
