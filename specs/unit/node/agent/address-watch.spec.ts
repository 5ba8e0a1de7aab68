import { watchAddress } from '../../../../drivers/computer/address-watch.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';

const [OLD, NEW, LOOPBACK] = ['192.0.2.1', '192.0.2.9', '127.0.0.1'];
const on = (device: string, address: string, more = {}) => ({ device, address, isEligible: true, ...more });
const BRIDGE = on('docker0', '172.17.0.1');
const LOST = `node IP ${OLD} is not on any network interface: `;

function watching(options: object, outward?: string) {
  const clock = new ManualClock();
  const seen: (string | undefined)[] = [];
  let all = [on('eth0', OLD)];
  const onFailure = (text?: string) => seen.push(text);
  const { signal } = new AbortController();
  void watchAddress(
    { address: OLD, isFixed: false, isAlone: false, clock, signal, onFailure, ...options },
    {
      deviceOf: (address) => all.find((one) => one.address === address && !('isDown' in one))?.device,
      addresses: async () => all,
      routes: async () => (outward ? [{ dst: 'default', dev: outward }] : []),
    },
  ).then(onFailure);
  return async (addresses: typeof all, ms = 10_000) => {
    all = [BRIDGE, ...addresses];
    await clock.advance(ms);
    return seen;
  };
}

test.each([
  ['follows its interface', {}, undefined, [on('eth0', NEW)], [NEW]],
  ['follows the default route', {}, 'wlan0', [on('wlan0', NEW)], [NEW]],
  ['ignores a new default route', {}, 'vpn0', [on('eth0', OLD), on('vpn0', NEW)], []],
  ['ignores a lost carrier', {}, undefined, [on('eth0', OLD, { isDown: true })], []],
  [
    "takes no bridge's or load balancer's address",
    {},
    'eth0',
    [on('eth0', NEW, { isEligible: false })],
    [`${LOST}waiting for a new address`],
  ],
  [
    'keeps --node-ip',
    { isFixed: true },
    'eth0',
    [on('eth0', NEW)],
    [`${LOST}restore it, or change --node-ip`],
  ],
  ['uses loopback if it is alone', { isAlone: true }, undefined, [], [LOOPBACK]],
  ['leaves loopback for a network', { address: LOOPBACK }, 'wlan0', [on('wlan0', NEW)], [NEW]],
])('a node %s', async (_title, options, outward, addresses, expected) => {
  expect(await watching(options, outward)(addresses)).toEqual(expected);
});

test('a node ignores a short gap, and recovers from a long one', async () => {
  const change = watching({});
  await change([], 3_000);
  expect(await change([on('eth0', OLD)])).toEqual([]);
  await change([]);
  expect(await change([on('eth0', OLD)])).toEqual([`${LOST}waiting for a new address`, undefined]);
});
