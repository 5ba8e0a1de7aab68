// How a node loads br_netfilter. specs/system/node-stock-machine.spec.ts sends real packets.
import { loadBridgeNetfilter } from '../../../../drivers/network/bridge-netfilter.ts';

test.each<[string, string | undefined, string[]]>([
  ['a kernel that has it loaded', 'boot', []],
  ['a machine with modprobe', 'modprobe', ['modprobe']],
  ['a privileged container', 'ip', ['modprobe', 'ip']],
  ['a kernel without it', undefined, ['modprobe', 'ip']],
])('loading br_netfilter on %s', async (_, loader, expected) => {
  const tried: string[] = [];
  const isLoaded = await loadBridgeNetfilter(async (program, args) => {
    if (program === 'cat')
      return { exitCode: 0, stdout: ['boot', ...tried].includes(loader!) ? '0\n' : '', stderr: '' };
    expect(args.at(-1)).toBe('br_netfilter');
    tried.push(program);
    return { exitCode: program === loader ? 0 : 1, stdout: '', stderr: '' };
  });
  expect([isLoaded, tried]).toEqual([loader !== undefined, expected]);
});
