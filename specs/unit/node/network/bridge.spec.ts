// Creating a node's bridge, which races with the CNI plugin when a pod starts first.
import { makeBridge } from '../../../../actors/node/drivers/network/bridge.ts';
import type { Run } from '../../../../actors/node/drivers/network/real-routes.ts';

const BRIDGE = { bridge: 'troupe0', podCIDR: '10.244.1.0/24' };

/**
 * A fake machine on which `link add` fails with `refusal`. With `others`, the CNI plugin created the bridge after the
 * check.
 */
function box(others: boolean, refusal: string) {
  const done: string[] = [];
  let isThere = false;
  const run: Run = async (_program, args) => {
    const words = args.join(' ');
    const answer = (exitCode: number, stderr = '') => ({ exitCode, stderr, stdout: '' });
    if (words.startsWith('link show')) return answer(isThere ? 0 : 1);
    if (words.startsWith('-j')) return { ...answer(0), stdout: '[]' };
    if (!words.startsWith('link add')) done.push(words);
    else if (refusal !== '') {
      isThere = others;
      return answer(2, refusal);
    }
    return answer(0);
  };
  return { run, done };
}

test("uses a bridge that the CNI plugin created concurrently", async () => {
  const { run, done } = box(true, 'RTNETLINK answers: File exists');
  await makeBridge(BRIDGE, run);
  expect(done).toEqual(['address replace 10.244.1.1/24 dev troupe0', 'link set dev troupe0 up']);
});

test("reports an error if the bridge cannot be created", async () => {
  const { run } = box(false, 'RTNETLINK answers: Operation not permitted');
  await expect(makeBridge(BRIDGE, run)).rejects.toMatchObject({
    code: 'SETUP',
    message: 'ip link add name troupe0 type bridge: RTNETLINK answers: Operation not permitted',
  });
});
