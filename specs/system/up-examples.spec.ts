// Applies each example with the CLI on a real containerd, and checks the behaviour that its first line describes.
import { readdirSync } from 'node:fs';
import path from 'node:path';
import type { Pod } from '../../schemas/pod/kind.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const FOLDER = path.join(process.cwd(), 'examples');
const WITHIN = waitLimit(45_000);

interface Example {
  readonly isExpectedState: (pod: Pod) => boolean;
  /** The expected output of `logs`, by container. */
  readonly logs?: Readonly<Record<string, string>>;
  /** Other objects that the manifest creates. */
  readonly otherObjects?: readonly string[];
}

const EXAMPLES: Readonly<Record<string, Example>> = {
  configured: {
    isExpectedState: ({ status }) => status?.phase === 'Running',
    logs: { main: 'hello configured\nfrom a ConfigMap\n11\n' },
    otherObjects: ['configmap/greeting', 'secret/door'],
  },
  'crash-loop': {
    isExpectedState: ({ status }) =>
      status?.containerStatuses?.[0]?.state?.waiting?.reason === 'CrashLoopBackOff' &&
      status.containerStatuses[0].lastState?.terminated?.exitCode === 3,
  },
  'init-and-sidecar': {
    isExpectedState: ({ status }) =>
      status?.initContainerStatuses?.[0]?.state?.terminated?.exitCode === 0 &&
      status.containerStatuses?.length === 2 &&
      status.containerStatuses.every(({ ready }) => ready),
  },
  'job-like': {
    isExpectedState: ({ status }) => status?.phase === 'Succeeded',
    logs: { work: 'step 1\nstep 2\nstep 3\n' },
  },
  probed: {
    isExpectedState: ({ status }) => status?.containerStatuses?.[0]?.ready === true,
  },
  sidecar: {
    isExpectedState: ({ status }) => status?.phase === 'Succeeded',
    logs: { tail: 'step 1\nstep 2\nstep 3\nbye\n' },
  },
};

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
}, 60_000);
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

test('every example is covered, except those that the demo and custom-kinds specs apply', () => {
  const manifests = readdirSync(FOLDER).filter((file) => file.endsWith('.yaml'));
  const names = manifests.map((file) => file.replace('.yaml', ''));
  expect(names.sort()).toEqual([...Object.keys(EXAMPLES), 'nginx-pod', 'widget-crd'].sort());
});

test.each(Object.entries(EXAMPLES))(
  'the example %s behaves as described',
  async (name, { isExpectedState, logs = {}, otherObjects = [] }) => {
    const file = path.join(FOLDER, `${name}.yaml`);
    const created = [...otherObjects, `pod/${name}`];
    const stdout = created.map((one) => `${one} created\n`).join('');
    const applied = await cluster.troupe('apply', '-f', file, '--validate=strict');
    expect(applied).toEqual({ code: 0, stdout, stderr: '' });
    await cluster.client.pod(name).until(isExpectedState, WITHIN);
    for (const [container, text] of Object.entries(logs)) {
      await until(`${container} says ${JSON.stringify(text)}`, async () => {
        const result = await cluster.troupe('logs', name, '-c', container);
        return result.stdout === text ? text : undefined;
      });
    }
    const deleted = await cluster.troupe('delete', '-f', file);
    for (const one of created) expect(deleted.stdout).toContain(one.replace(/(.*)\/(.*)/, '$1 "$2" deleted'));
  },
  90_000,
);
