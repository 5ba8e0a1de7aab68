// The dashboard in Chromium and `troupe why`, on real containers. With SCREENSHOTS=DIRECTORY, it saves the pages.
import type { Browser, Page } from 'playwright-core';
import { openDashboard } from '../../dashboard/server/cluster-source.ts';
import type { Dashboard } from '../../dashboard/server/server.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { followMap } from '../support/diagnosis-agreement.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';

jest.setTimeout(180_000);

/** Each script can tell its runs apart by the lines in /state/runs. */
const SCRIPTS = {
  looping: `printf '\\033[31mrun %s\\033[0m\\n' $run; [ $run -gt 2 ] || exit 2
    while :; do n=$((n + 1)); echo tick $n; sleep 1; done`,
  hungry: '[ $run -gt 1 ] || exec dd if=/dev/zero of=/dev/null bs=200M; sleep 600',
  busy: 'while [ ! -e /state/rest ]; do :; done; sleep 600',
  silent: 'sleep 600',
};
const LIMITS: Record<string, object> = { hungry: { memory: '32Mi' }, busy: { cpu: '20m' } };
const GATED = {
  serviceAccountName: 'worker',
  readinessGates: [{ conditionType: 'nats.troupe.dev/subscribed' }],
};

let cluster: RealCluster;
let browser: Browser;
let dashboard: Dashboard;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const annotations = { 'nats.troupe.dev/subscribe': 'prices.get' };
  await cluster.client.apply({
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'worker', annotations },
  });
  for (const [name, script] of Object.entries(SCRIPTS)) {
    const main = {
      name: 'main',
      image: 'busybox',
      imagePullPolicy: 'IfNotPresent',
      command: ['sh', '-c', `echo >> /state/runs; run=$(wc -l < /state/runs); ${script}`],
      resources: { limits: LIMITS[name] },
      volumeMounts: [{ name: 'state', mountPath: '/state' }],
    };
    const spec = {
      containers: [main],
      volumes: [{ name: 'state', emptyDir: {} }],
      terminationGracePeriodSeconds: 0,
    };
    await cluster.client.apply({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name },
      spec: { ...spec, ...(name === 'silent' && GATED) },
    });
  }
  [browser, dashboard] = await Promise.all([launchBrowser(), openDashboard(cluster.client, {})]);
});

afterAll(async () => {
  await Promise.all([browser?.close(), dashboard?.close()]);
  expect(await cluster.remove()).toEqual([]);
});

async function open(width: number): Promise<Page> {
  const { page } = await openPage(browser, dashboard.url, { viewport: { width, height: 800 } });
  page.setDefaultTimeout(waitLimit(60_000).withinMs);
  return page;
}

async function save(page: Page, name: string) {
  if (process.env.SCREENSHOTS) await page.screenshot({ path: `${process.env.SCREENSHOTS}/${name}.png` });
}

const problem = (page: Page, hasText: string | RegExp) => page.locator('.problems article', { hasText });
const why = async (name: string) => (await cluster.troupe('why', name)).stdout;

test('the log of a running container follows it, and the previous one is a click away', async () => {
  const page = await open(1400);
  await problem(page, /^ContainerExited.*looping Running/)
    .getByRole('link')
    .click();
  const log = page.locator('.panel pre');
  await log.filter({ hasText: /^run 3\ntick 1/ }).waitFor();
  const ticks = (await log.textContent())!.match(/tick/g)!.length;
  await log.filter({ hasText: `tick ${ticks + 2}` }).waitFor();
  await page.getByLabel('Previous instance').check();
  await log.filter({ hasText: /^run 2\s*$/ }).waitFor();
  expect(await why('looping')).toMatch(/ContainerExited: .* code 2, after 2 restarts.*\| run 2\n/s);
  await save(page, 'previous-log');
  await page.close();
});

test('both name an OOM kill, throttling and a closed gate, while the containers run', async () => {
  const page = await open(800);
  await problem(page, /^OOMKilled.*hungry Running.*limit of 32Mi/).waitFor();
  await problem(page, /^CPUThrottled.*busy Running.*\d+% of its periods, by its CPU limit of 20m/).waitFor();
  await problem(page, /^NotSubscribed.*silent/).waitFor();
  expect(await why('hungry')).toMatch(/OOMKilled: .* limit of 32Mi/);
  expect(await why('busy')).toMatch(/CPUThrottled: .*\nSee spec.containers\[0\].resources.limits.cpu/);
  await using map = followMap(cluster.client);
  await map.agreed();
  await page.locator('.chip', { hasText: 'busy' }).click();
  await page.locator('.panel .containers').waitFor();
  await save(page, 'throttled');

  await cluster.troupe('exec', 'busy', '--', 'touch', '/state/rest');
  await problem(page, 'CPUThrottled').waitFor({ state: 'detached' });
  expect(await why('busy')).not.toContain('CPUThrottled');
  await page.close();
});
