// How a program ends that takes too long.
import { runProgram } from '../../../../messaging/system/programs.ts';

test('a program that timed out has exited, and its output is kept', async () => {
  const result = await runProgram('sh', ['-c', 'echo $$; exec sleep 60'], undefined, 1_000);
  expect(result).toEqual({ exitCode: 137, stdout: expect.stringMatching(/^\d+\n$/), stderr: 'sh timed out' });
  expect(() => process.kill(Number(result.stdout), 0)).toThrow('ESRCH');
});

test('a signal ends the wait before the program has exited', async () => {
  const hung = new AbortController();
  const running = runProgram('sleep', ['60'], undefined, undefined, hung.signal);
  hung.abort();
  const { exitCode, exited } = await running;
  expect(exitCode).toBe(137);
  await expect(exited).resolves.toBeNull();
});
