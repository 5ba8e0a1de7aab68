// The Service proxy flags of `up`, `node` and `node join`.

import { parseNodeFlags } from '../../../cli/up/node-flags.ts';
import { parseSettings } from '../../../cli/up/settings.ts';

test.each([
  [{}, undefined],
  [{ proxyMode: 'auto' }, { mode: 'auto' }],
  [
    { proxyMode: 'ipvs', ipvsScheduler: 'lc' },
    { mode: 'ipvs', scheduler: 'lc' },
  ],
  [{ ipvsScheduler: 'sh' }, { scheduler: 'sh' }],
])('parses the flags %j as %j', (flags, choice) => {
  expect(parseNodeFlags(flags, 'up').proxy).toEqual(choice);
});

test.each([
  [
    { proxyMode: 'iptables' },
    'invalid argument "iptables" for "--proxy-mode" flag: must be one of auto, nftables, ipvs',
  ],
  [
    { ipvsScheduler: 'mh' },
    'invalid argument "mh" for "--ipvs-scheduler" flag: must be one of rr, wrr, lc, wlc, sh, dh, sed, nq',
  ],
  [
    { proxyMode: 'nftables', ipvsScheduler: 'rr' },
    '"--ipvs-scheduler" flag: the proxy mode nftables has no scheduler',
  ],
])('rejects the flags %j', (flags, message) => {
  expect(() => parseNodeFlags(flags, 'up').proxy).toThrow(message);
});

test('a joining machine saves all node flags in its settings', () => {
  const flags = { systemReserved: 'cpu=200m', evictionHard: 'memory.available<1Gi', ipvsScheduler: 'lc' };
  expect(parseSettings(flags, 'node', 'containerd')).toMatchObject({
    reserved: { cpuMillis: 200 },
    evictionHard: expect.arrayContaining([{ signal: 'memory.available', amount: 1024 ** 3 }]),
    proxy: { scheduler: 'lc' },
  });
});
