// Simulated equivalents of the busybox commands that the stream specs run.
import { simulatedError } from '../../drivers/simulated/runtime-errors.ts';
import type { SimulatedRun } from '../../drivers/simulated/runtime-images.ts';
import type { SimulatedProgram } from '../../drivers/simulated/runtime-program.ts';
import { systemClock } from '../../messaging/system/clock.ts';

const clock = systemClock();

/** The programs, by command line. */
export const EXEC_PROGRAMS = {
  'sh -c echo out; echo err >&2; exit 7': async ({ write }) => {
    await write('out\n');
    await write('err\n', 'stderr');
    return 7;
  },
  'wc -c': async ({ input, write }) => {
    let count = 0;
    for await (const chunk of input) count += chunk.length;
    await write(`${count}\n`);
    return 0;
  },
  cat: async ({ input, write }) => {
    for await (const chunk of input) await write(chunk);
    return 0;
  },
  'sh -c read x; until stty size 2>/dev/null | grep .; do sleep 0.05; done; echo got $x >&2': async ({
    input,
    write,
    size,
  }) => {
    for await (const chunk of input) {
      const { rows, columns } = size()!;
      await write(chunk);
      await write(`\r\n${rows} ${columns}\r\ngot ${Buffer.from(chunk).toString().trim()}\r\n`, 'stderr');
      break;
    }
    return 0;
  },
  '/no/such/program': async () => {
    throw simulatedError(
      'other',
      'Exec',
      'OCI runtime exec failed: executable file `/no/such/program` not found',
    );
  },
} satisfies Record<string, SimulatedProgram>;

/** A container that serves a page on port 80, prints ticks to attached clients, and runs the programs above. */
export function streamingRun(): SimulatedRun {
  let runningCount = 0;
  const longRunning: SimulatedProgram = async ({ signal, write }) => {
    runningCount += 1;
    await write('begun\n');
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    runningCount -= 1;
    return 137;
  };
  return {
    exec: (command) => {
      const line = command.join(' ');
      if (line.includes('grep -q')) return { exitCode: runningCount > 0 ? 0 : 1 };
      const program = line.endsWith('sleep 1234')
        ? longRunning
        : EXEC_PROGRAMS[line as keyof typeof EXEC_PROGRAMS];
      return { exitCode: 0, program };
    },
    attached: async ({ write, signal }) => {
      while (!signal.aborted) {
        await write('tick\n');
        await clock.sleep(20, signal);
      }
      return 0;
    },
    ports: {
      80: async ({ input, write }) => {
        for await (const _ of input) {
          await write('HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\nhello\n');
          break;
        }
        return 0;
      },
    },
  };
}
