// Creating a node's bridge, which races with the CNI plugin when a pod starts first.
import { ensureBridge } from '../../../../drivers/network/bridge.ts';
import type { Run } from '../../../../drivers/network/real-routes.ts';

const BRIDGE = { bridge: 'troupe0', podCIDR: '10.244.1.0/24' };

/**
 * A fake machine on which `link add` fails with `refusal`. With `cniWinsRace`, the CNI plugin created the bridge after
 * the check.
 */
function fakeMachine(cniWinsRace: boolean, refusal: string) {
  const done: string[] = [];
  let exists = false;
  const run: Run = async (_program, args) => {
    const command = args.join(' ');
    const result = (exitCode: number, stderr = '') => ({ exitCode, stderr, stdout: '' });
    if (command.startsWith('link show')) return result(exists ? 0 : 1);
    if (command.startsWith('-j')) return { ...result(0), stdout: '[]' };
    if (!command.startsWith('link add')) done.push(command);
    else if (refusal !== '') {
      exists = cniWinsRace;
      return result(2, refusal);
    }
    return result(0);
  };
  return { run, done };
}

test('uses a bridge that the CNI plugin created concurrently', async () => {
  const { run, done } = fakeMachine(true, 'RTNETLINK answers: File exists');
  await ensureBridge(BRIDGE, run);
  expect(done).toEqual([
    'link set dev troupe0 type bridge nf_call_iptables 1 nf_call_ip6tables 1',
    'address replace 10.244.1.1/24 dev troupe0',
    'link set dev troupe0 up',
  ]);
});

test('reports an error if the bridge cannot be created', async () => {
  const { run } = fakeMachine(false, 'RTNETLINK answers: Operation not permitted');
  await expect(ensureBridge(BRIDGE, run)).rejects.toMatchObject({
    code: 'SETUP',
    message: 'ip link add name troupe0 type bridge: RTNETLINK answers: Operation not permitted',
  });
});
