import { labChecks } from '../../../cli/doctor/lab-checks.ts';
import type { ComputerProbe } from '../../../daemon/checks/check.ts';

/** A fake machine with the output of each `ip` command line. */
function machine(outputs: Readonly<Record<string, string>>): ComputerProbe {
  const run = async (program: string, args: readonly string[]) => {
    const stdout = outputs[[program, ...args].join(' ')];
    return { exitCode: stdout === undefined ? 1 : 0, stdout: stdout ?? '', stderr: '' };
  };
  return { run } as ComputerProbe;
}

test('a lab is running if its switch has processes, and is a leftover otherwise', async () => {
  const list = ['troupe-lab-a-n1 (id: 3)', 'troupe-lab-a-sw (id: 2)', 'troupe-lab-b-c-sw', 'other-sw', ''];
  const probe = machine({
    'ip netns list': list.join('\n'),
    'ip netns pids troupe-lab-a-sw': '12\n13\n',
    'ip netns pids troupe-lab-b-c-sw': '',
  });
  expect(await labChecks(probe)).toEqual([
    { name: 'running', verdict: 'ok', found: 'lab "a"' },
    {
      name: 'leftovers',
      verdict: 'warning',
      found: 'lab "b-c", whose network switch has no processes',
      cure: 'troupe lab down --name b-c',
    },
  ]);
});

test('reports nothing without a lab or without ip', async () => {
  expect(await labChecks(machine({ 'ip netns list': '' }))).toEqual([]);
  expect(await labChecks(machine({}))).toEqual([]);
});
