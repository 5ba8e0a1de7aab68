// The default options on one node: a rollout loses requests, and only a crash fails the test.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type StartedLab, startLab } from '../../lab/index.ts';
import type { Report } from '../../lab/reports/report.ts';

/** It exits at once on SIGTERM. */
const SERVER = "echo ok >/tmp/index.html; trap 'exit 0' TERM; httpd -f -p 80 -h /tmp & wait";
const CRASHER = 'until [ -e /tmp/crash ]; do sleep 0.2; done; echo "lost $PASSWORD"; exit 3';
const PASSWORD = 'correct-horse-battery';
const labels = { app: 'web' };
const specOf = (script: string, more?: object) => ({
  terminationGracePeriodSeconds: 5,
  containers: [{ name: 'main', image: 'busybox', command: ['sh', '-c', script], ...more }],
});
const podOf = (name: string, spec: object) => ({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec });
const template = {
  metadata: { labels },
  spec: specOf(SERVER, { readinessProbe: { tcpSocket: { port: 80 }, periodSeconds: 1 } }),
};
const MANIFESTS = [
  { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'db' }, stringData: { PASSWORD } },
  {
    apiVersion: 'v1',
    kind: 'Service',
    metadata: { name: 'web' },
    spec: { selector: labels, ports: [{ port: 80 }] },
  },
  {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web' },
    spec: { replicas: 2, selector: { matchLabels: labels }, template },
  },
  podOf('app', specOf(CRASHER, { envFrom: [{ secretRef: { name: 'db' } }] })),
  podOf('db', specOf('exec sleep 999')),
];
const report = mkdtempSync(join(tmpdir(), 'troupe-lab-profile-'));
let lab: StartedLab;

jest.setTimeout(300_000);
beforeAll(async () => {
  lab = await startLab({ nodes: 1, manifests: MANIFESTS, report });
});
afterAll(async () => {
  await lab?.stop().catch(() => {});
  rmSync(report, { recursive: true });
});

async function restarted(pod: string, count: number): Promise<void> {
  await lab.client.pod(pod).until(
    ({ status }) => {
      const [{ restartCount = 0, state = {} } = {}] = status?.containerStatuses ?? [];
      return restartCount >= count && state.running !== undefined;
    },
    { withinMs: 120_000 },
  );
  await lab.run({ type: 'settle' });
}

test('a server that exits at SIGTERM loses requests in a rollout', async () => {
  const { host, port } = await lab.forward('service/web');
  const get = () =>
    fetch(`http://${host}:${port}/`, { signal: AbortSignal.timeout(5_000) }).then(
      (response) => response.text(),
      () => 'failed',
    );
  expect(await get()).toBe('ok\n');
  const results = new Set<string>();
  let isRolling = true;
  const rollout = lab
    .run({ type: 'rollout', object: 'deployment/web' })
    .then(() => lab.run({ type: 'settle' }))
    .finally(() => (isRolling = false));
  while (isRolling && !results.has('failed')) results.add(await get());
  await rollout;
  expect(results).toContain('failed');
});

test("the lab's kills do not count towards the crash back-off", async () => {
  for (let count = 1; count <= 3; count += 1) {
    await lab.run({ type: 'container-kill', target: 'db' });
    await restarted('db', count);
  }
  const { items } = await lab.client.resource('events').list();
  expect(items.filter(({ reason }) => reason === 'BackOff')).toEqual([]);
});

test('stop fails the test for a crash, and not for the exits that faults and a rollout caused', async () => {
  await lab.run({ type: 'node-kill', duration: '1s' });
  await restarted('app', 1);
  await lab.run({
    type: 'exec',
    target: 'app',
    command: ['sh', '-c', '(sleep 2; touch /tmp/crash) >/dev/null 2>&1 &'],
  });
  await restarted('app', 2);
  const finding = 'Container main of Pod default/app has exited with code 3, which no fault caused';
  await expect(lab.stop()).rejects.toThrow(`Found: ${finding}\n  | lost <redacted>`);
  const { verdict, findings } = JSON.parse(readFileSync(join(report, 'report.json'), 'utf8')) as Report;
  expect({ verdict, findings }).toEqual({ verdict: 'failed', findings: [finding] });
});

test('the error of a failed setup has the end of the log', async () => {
  const probe = { readinessProbe: { tcpSocket: { port: 80 } } };
  const manifests = podOf('app', specOf('echo no DATABASE_URL; exit 2', probe));
  await expect(startLab({ nodes: 1, manifests, setupTimeoutMs: 25_000 })).rejects.toThrow(
    /did not settle.*\nContainer main of Pod default\/app has exited with code 2.*\n {2}\| no DATABASE_URL/s,
  );
});

test("a fault that has met only the lab's own requests has hit nothing", async () => {
  const pod = { ...podOf('web', specOf(SERVER)), metadata: { name: 'web', labels } };
  const own = await startLab({ nodes: 1, manifests: [MANIFESTS[1]!, pod] });
  try {
    const fault = own.run({ type: 'network-loss', target: 'web', duration: '2s' });
    await expect(fault).rejects.toThrow('affected no packet');
  } finally {
    await own.stop().catch(() => {});
  }
});
