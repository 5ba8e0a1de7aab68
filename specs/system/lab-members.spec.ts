// A lab of three members and a node. A pod looks up a Service with glibc's resolver while its member is restarted,
// goes back to the last release, and is upgraded.
import { execFileSync } from 'node:child_process';
import { readFileSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { dnsProcesses } from '../../drivers/computer/dns-process.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import type { Node } from '../../schemas/node.ts';
import { OLDEST_PEER } from '../../schemas/version.ts';
import { podWithProgram } from '../support/host-program.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { type SpecLab, startLab } from '../support/lab.ts';
import { waitLimit } from '../support/load.ts';
import { until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';

jest.setTimeout(600_000);

const lastRelease = String(
  execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
).trim();
const OLD = join(lastRelease, 'dist/bin/main.js');
const NAME = 'kubernetes.default.svc.cluster.local.';
/** Logs the exit code of each lookup, over UDP and over TCP. */
const LOOK_UP = `for option in ndots:5 use-vc; do
  while sleep 0.1; do RES_OPTIONS=$option /program ahostsv4 ${NAME} > /dev/null; echo $? >> /out/$option; done &
done; wait`;
const UP = 'up --detach --wait 240s';
const STOP = 'stop --keep-containers';

let lab: SpecLab;

const folder = () => labPaths(lab.plan.directory).machine('n2');
const servers = () => dnsProcesses(nodeResourceNames(folder()).bridge);
const untilHealthy = () =>
  until('all members are healthy', () => lab.onMember('n3', 'member list').catch(() => undefined), 120_000);

/** Waits for five more answers on each transport. Resolves to the failures since the last call. */
async function failedLookups(): Promise<string[]> {
  const failures: string[] = [];
  for (const name of ['ndots:5', 'use-vc']) {
    const read = () => readFileSync(join(folder(), 'out', name), 'utf8').match(/\d+/g) ?? ([] as string[]);
    const answers = () => read().filter((code) => code === '0').length;
    const wanted = answers() + 5;
    await until(`lookups with ${name} succeed`, () => answers() >= wanted || undefined);
    failures.push(
      ...read()
        .filter((code) => code !== '0')
        .map((code) => `${name}: ${code}`),
    );
    truncateSync(join(folder(), 'out', name));
  }
  return failures;
}

beforeAll(async () => {
  lab = await startLab('--members', '3', '--nodes', '4');
});

afterAll(async () => {
  expect(await lab?.remove()).toEqual([]);
});

step('the members are healthy, and the other machine is a node', async () => {
  expect((await lab.onMember('n3', 'member list')).match(/^n\d(?= +Healthy)/gm)).toEqual(['n1', 'n2', 'n3']);
  expect((await lab.troupe('get', 'nodes')).stdout.match(/ Ready /g)).toHaveLength(4);
  await expect(lab.lab('up', '--members', '2')).rejects.toThrow('has 3 members and not 2');
});

step('lookups succeed while Troupe is stopped, and through its start', async () => {
  // A query can be lost whenever the port passes between two releases.
  const dnsConfig = { options: [{ name: 'attempts', value: '5' }] };
  const pod = podWithProgram('client', '/usr/bin/getent', ['sh', '-c', LOOK_UP], {
    nodeName: 'n2',
    dnsConfig,
  });
  pod.spec!.volumes!.push({
    name: 'out',
    hostPath: { path: join(folder(), 'out'), type: 'DirectoryOrCreate' },
  });
  pod.spec!.containers[0]!.volumeMounts!.push({ name: 'out', mountPath: '/out' });
  await lab.client.create(pod);
  await lab.client.pod('client').until(({ status }) => status?.phase === 'Running', waitLimit(60_000));
  const [pid] = servers();
  await lab.onMember('n2', STOP);
  expect([await failedLookups(), servers()]).toEqual([[], [pid]]);
  await lab.onMember('n2', UP);
  expect([await failedLookups(), servers()]).toEqual([[], [pid]]);
});

step('lookups succeed after the agent was killed', async () => {
  await lab.lab('kill', 'n2', '--process', 'agent');
  expect(await failedLookups()).toEqual([]);
});

step('lookups succeed through a rollback to the last release, and through the upgrade', async () => {
  await lab.onMember('n2', STOP);
  await lab.onMember('n2', UP, OLD);
  await until('one DNS process is left', () => servers().length === 1 || undefined);
  expect(await failedLookups()).toEqual([]);
  expect(((await lab.client.get('nodes', 'n2')) as Node).status!.nodeInfo!.kubeletVersion).toMatch(
    `v0.${OLDEST_PEER}.`,
  );
  await lab.onMember('n2', STOP);
  expect(await failedLookups()).toEqual([]);
  await lab.onMember('n2', UP);
  expect(await failedLookups()).toEqual([]);
});

step('the cluster serves without its first member, which returns when its machine boots', async () => {
  await untilHealthy();
  await lab.lab('kill', 'n1');
  const write = () =>
    lab.client.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'written' } });
  await until('a write succeeds', () => write().catch(() => undefined), 60_000);
  await lab.lab('start', 'n1');
  expect(await untilHealthy()).toMatch(/^n1 +Healthy/m);
});

step('a stop that terminates the containers also ends the DNS process', async () => {
  await lab.onMember('n2', STOP);
  expect(servers()).toHaveLength(1);
  await lab.onMember('n2', 'stop');
  expect(servers()).toEqual([]);
});
