// The runtime and route checks of `doctor`, `up` and `node join`, on fake machines.

import type { Check, ComputerProbe } from '../../../daemon/checks/check.ts';
import { computerChecks } from '../../../daemon/checks/preflight.ts';
import { routeMetric } from '../../../drivers/network/real-routes.ts';
import { systemClock } from '../../../messaging/system/index.ts';

/** `texts` holds the output of each installed program and the content of each file, by base name. */
async function checks(name: string, texts: Record<string, string | undefined>): Promise<Check[]> {
  const probe: ComputerProbe = {
    read: async (path) => texts[path.split('/').at(-1)!],
    list: async () => [],
    program: async (program) => texts[program] && program,
    run: async (program) => ({
      exitCode: texts[program] ? 0 : 127,
      stdout: texts[program] ?? '',
      stderr: '',
    }),
    mode: async () => undefined,
    disk: async () => ({}),
    isPortTaken: async () => false,
  };
  const input = { probe, uid: 0, directory: '/state', setup: {}, clock: systemClock() };
  return (await computerChecks(input)).filter((check) => check.name === name);
}

test.each([
  [' 1.6.20~ds1', '1.8.1', '1.1.5', 'ok', 'containerd 1.6.20 with crun 1.8.1'],
  ['/v2 v2.0.0', '1.14.1', '1.1.5', 'ok', 'containerd 2.0.0 with runc 1.1.5 (crun 1.14.1 is too old for it)'],
  ['/v2 2.1.9+unknown', '1.14.3', '1.1.5', 'ok', 'containerd 2.1.9 with crun 1.14.3'],
  ['/v2 2.1.9', '1.21', undefined, 'ok', 'containerd 2.1.9 with crun 1.21'],
  ['/v2 2.1.9', undefined, '1.1.5', 'ok', 'containerd 2.1.9 with runc 1.1.5'],
  ['/v2 2.1.9', '1.8.1', undefined, 'missing', 'crun 1.8.1 is too old for containerd 2.1.9'],
  ['/v2 2.1.9', undefined, undefined, 'missing', 'crun or runc: not found on this machine'],
])(
  'the runtime check rates containerd%s with crun %s and runc %s as %s',
  async (containerd, crun, runc, verdict, found) => {
    const programs = {
      containerd: `containerd github.com/containerd/containerd${containerd}`,
      crun: crun && `crun version ${crun}\nspec: 1.0.0`,
      runc: runc && `runc version ${runc}\nspec: 1.0.2`,
    };
    expect(await checks('runtime', programs)).toMatchObject([{ verdict, found }]);
  },
);

test('under AppArmor, the runtime check of a new node names runc', async () => {
  const texts = { containerd: 'containerd 1.7.0', crun: 'crun 1.21', runc: 'runc 1.1.5', enabled: 'Y\n' };
  expect((await checks('runtime', texts))[0]?.found).toContain('with runc');
});

const VPN = { dst: '10.0.0.0/8', dev: 'tun0' };
const BRIDGE = 'troupe123456789';

test.each([
  ['a VPN over both networks', [VPN], ['missing', 'warning']],
  [
    'two routes that cover the pod network',
    [{ dst: '10.244.0.0/17' }, { dst: '10.244.128.0/17' }],
    ['missing'],
  ],
  ['a route to one pod address', [{ dst: '10.244.3.4' }], ['warning']],
  ['a VPN with its own table', [{ ...VPN, table: '52' }], ['warning', 'warning']],
  ['a full tunnel', [{ dst: 'default' }, { dst: '0.0.0.0/1' }, { dst: '128.0.0.0/1' }], ['ok']],
  [
    'routes of Troupe',
    [
      { dst: '10.244.0.0/24', dev: BRIDGE },
      { dst: '10.244.1.0/24', metric: routeMetric(BRIDGE) },
      { dst: '10.96.0.1', table: 'local' },
    ],
    ['ok'],
  ],
])('the route check rates %s', async (_, routes, verdicts) => {
  expect((await checks('routes', { ip: JSON.stringify(routes) })).map(({ verdict }) => verdict)).toEqual(
    verdicts,
  );
});

test('the suggested networks have no routes', async () => {
  const [check] = await checks('routes', { ip: JSON.stringify([VPN, { dst: '172.28.5.0/24' }]) });
  expect(check?.cure).toContain('--cluster-cidr 172.29.0.0/16 --service-cluster-ip-range 172.30.0.0/16');
});

test('a node that already has its range gets warnings only', async () => {
  const found = await checks('routes', {
    ip: JSON.stringify([VPN]),
    'node.json': '{"podCIDR":"10.244.0.0/24"}',
  });
  expect(found.map(({ verdict }) => verdict)).toEqual(['warning', 'warning']);
});
