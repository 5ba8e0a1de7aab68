// Questions on the terminal of the real process.
import { PassThrough } from 'node:stream';
import { confirm } from '../../../cli/confirm.ts';
import type { Io } from '../../../cli/io.ts';
import { processInput } from '../../../cli/stdin.ts';

test('a command can ask twice, and the terminal then lets the process exit', async () => {
  const calls: string[] = [];
  const terminal = Object.assign(new PassThrough(), {
    isTTY: true,
    ref: () => calls.push('ref'),
    unref: () => calls.push('unref'),
  });
  const spy = jest.spyOn(process, 'stdin', 'get').mockReturnValue(terminal as never);
  const stderr = { write: () => terminal.write('y\n') };
  const io = { stdin: processInput(), stderr, signal: new AbortController().signal } as unknown as Io;
  try {
    expect([await confirm(io, 'First?'), await confirm(io, 'Second?')]).toEqual([true, true]);
    expect(calls.at(-1)).toBe('unref');
  } finally {
    spy.mockRestore();
  }
});
