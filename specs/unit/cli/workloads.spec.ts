// Workload commands: create, get, describe, scale, and rollout status, pause and undo. The expected output is kubectl's
// for the same commands.

import { parse, parseAllDocuments } from 'yaml';
import { describeDeployment, describeReplicaSet } from '../../../cli/describe/workload.ts';
import { DescribeWriter } from '../../../cli/describe/writer.ts';
import { Client } from '../../../client/client.ts';
import { rolloutProgress } from '../../../client/rollout/progress.ts';
import { columnsOf } from '../../../schemas/columns/columns.ts';
import { findKind } from '../../../schemas/kinds.ts';
import { REVISION } from '../../../schemas/workload/well-known-keys.ts';
import { FakeAgent } from '../../support/fake-agent.ts';
import { daemonSet, deployment, replicaSet, statefulSet, template } from '../../support/workloads.ts';
import { NOW_MS } from './objects.ts';
import { Rig } from './rig.ts';

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
});
afterAll(() => rig.stop());

const out = async (line: string) => {
  const { code, out: text, err } = await rig.run(line);
  return code === 0 ? text : `${code} ${err}`;
};
const revisions = async () =>
  (await out('rollout history deploy/web')).split('\n').map((line) => line.split(' ')[0]);

test('a Deployment is created, scaled, restarted, rolled back and deleted', async () => {
  expect(await out('create deployment web --image=nginx:1 --replicas=2')).toBe(
    'deployment.apps/web created\n',
  );
  expect(await out('rollout status deploy/web')).toMatch(/^deployment "web" successfully rolled out\n$/m);
  const table = await out('get deploy,rs');
  expect(table).toMatch(
    /^NAME +READY +UP-TO-DATE +AVAILABLE +AGE\ndeployment\.apps\/web +2\/2 +2 +2 +\d+s\n\n/,
  );
  expect(table).toMatch(/\nNAME +DESIRED +CURRENT +READY +AGE\nreplicaset\.apps\/web-\w+ +2 +2 +2 +\d+s\n$/);
  expect(await out('scale deploy/web --replicas=3')).toBe('deployment.apps/web scaled\n');
  expect(await out('scale deploy/web --current-replicas=2 --replicas=4')).toBe(
    '1 error: Expected replicas to be 2, was 3\n',
  );
  await out('rollout status deploy/web');
  expect(await out('rollout restart deploy/web')).toBe('deployment.apps/web restarted\n');
  const progress = await out('rollout status deploy/web');
  expect(progress).toMatch(
    /^Waiting for deployment "web" rollout to finish: \d out of 3 new replicas have been updated\.\.\.$/m,
  );
  expect(progress.trimEnd().split('\n').at(-1)).toBe('deployment "web" successfully rolled out');
  expect(await revisions()).toEqual(['deployment.apps/web', 'REVISION', '1', '2', '', '']);
  expect(await out('rollout history deploy/web --revision=1')).toMatch(
    /^deployment\.apps\/web with revision #1\nPod Template:\n {2}Labels: +app=web\n/,
  );
  const second = JSON.parse(await out('rollout history deploy/web --revision=2 -o json'));
  expect([second.kind, second.metadata.annotations[REVISION]]).toEqual(['ReplicaSet', '2']);
  expect(await out('rollout undo deploy/web')).toBe('deployment.apps/web rolled back\n');
  await out('rollout status deploy/web');
  expect(await revisions()).toEqual(['deployment.apps/web', 'REVISION', '2', '3', '', '']);
  const { metadata } = ((await rig.client.get('deploy', 'web')) as any).spec.template;
  expect(metadata).toEqual({ labels: { app: 'web' } });
  expect(await out('delete deploy/web --cascade=foreground')).toBe('deployment.apps "web" deleted\n');
  expect((await rig.client.list('rs')).items).toEqual([]);
});

test('logs and expose accept a Deployment', async () => {
  await out('create deployment shown --image=nginx --port=80');
  await out('rollout status deploy/shown');
  rig.logs = () => ['hello\n'];
  expect(await out('logs deploy/shown')).toBe('hello\n');
  expect(await out('expose deployment shown --port=80')).toBe('service/shown exposed\n');
  const service = (await rig.client.get('services', 'shown')) as any;
  expect(service.spec).toMatchObject({ selector: { app: 'shown' }, ports: [{ port: 80, targetPort: 80 }] });
  await out('delete deploy/shown');
});

test("drain moves a Deployment's pods to another node", async () => {
  const other = { bus: rig.network.bus('node-n2'), clock: rig.clock, cluster: 'dev', node: 'n2' };
  await out('create deploy moving --image=nginx --replicas=3');
  await out('rollout status deploy/moving');
  await new FakeAgent(other).register();
  const drained = await out('drain n1');
  expect(drained).toMatch(/^node\/n1 cordoned\n(evicting pod default\/moving-\S+\n)+/);
  expect(drained.trimEnd().split('\n').at(-1)).toBe('node/n1 drained');
  const movedPods = new Set<string>();
  for await (const { object } of rig.client.watch('pods')) {
    if ((object as any).spec?.nodeName === 'n2') movedPods.add(object.metadata.name);
    if (movedPods.size === 3) break;
  }
  await out('uncordon n1');
  await out('delete deploy/moving');
});

test('a DaemonSet is listed, rolled out, and skipped by drain --ignore-daemonsets', async () => {
  await rig.client.create(daemonSet());
  expect(await out('rollout status ds/web')).toMatch(/^daemon set "web" successfully rolled out\n$/m);
  expect(await out('get ds')).toMatch(
    /^NAME +DESIRED +CURRENT +READY +UP-TO-DATE +AVAILABLE +NODE SELECTOR +AGE\nweb +2 +2 +2 +2 +2 +<none> +\d+s\n$/,
  );
  expect(await out('rollout restart ds/web')).toBe('daemonset.apps/web restarted\n');
  const progress = await out('rollout status ds/web');
  expect(progress).toMatch(
    /^Waiting for daemon set "web" rollout to finish: \d out of 2 new pods have been updated\.\.\.$/m,
  );
  expect(await out('describe ds web')).toMatch(
    /\nNumber of Nodes Scheduled with Up-to-date Pods: 2\n.*\nNumber of Nodes Misscheduled: 0\nPods Status: +2 Running/,
  );
  expect(await out('drain n1')).toMatch(/cannot delete DaemonSet-managed Pods \(use --ignore-daemonsets/);
  const { out: drained, err } = await rig.run('drain n1 --ignore-daemonsets');
  expect(drained).toBe('node/n1 already cordoned\nnode/n1 drained\n');
  expect(err).toMatch(/^Warning: ignoring DaemonSet-managed Pods: default\/web-/);
  await out('uncordon n1');
  expect(await out('rollout pause ds/web')).toBe('1 error: rollout pause is not supported for daemonsets\n');
  await out('delete ds/web');
});

test('a StatefulSet is listed, scaled and rolled out', async () => {
  await rig.client.create(statefulSet(2));
  const rolled = /^partitioned roll out complete: 2 new pods have been updated\.\.\.$/m;
  expect(await out('rollout status sts/web')).toMatch(rolled);
  expect(await out('get sts -o wide')).toMatch(
    /^NAME +READY +AGE +CONTAINERS +IMAGES\nweb +2\/2 +\d+s +main +nginx\n$/,
  );
  expect(await out('rollout restart sts/web')).toBe('statefulset.apps/web restarted\n');
  const progress = await out('rollout status sts/web');
  expect(progress).toMatch(/^Waiting for 1 pods to be ready\.\.\.$/m);
  expect(progress).toMatch(rolled);
  expect(await out('describe sts web')).toMatch(
    /\nReplicas: +2 desired \| 2 total\nUpdate Strategy: +RollingUpdate\n {2}Partition: +0\nPods Status: +2 Running/,
  );
  expect(await out('rollout history sts/web')).toMatch(
    /^statefulset\.apps\/web \nREVISION +CHANGE-CAUSE\n1 +<none>\n2 /,
  );
  expect(await out('rollout undo sts/web')).toBe('statefulset.apps/web rolled back\n');
  const { metadata } = ((await rig.client.get('sts', 'web')) as any).spec.template;
  expect(metadata).toEqual({ labels: { app: 'web' } });
  expect(await out('rollout undo sts/web --to-revision=7')).toMatch(
    /unable to find specified revision 7 in history/,
  );
  expect(await out('scale sts/web --replicas=1')).toBe('statefulset.apps/web scaled\n');
  await out('delete sts/web');
});

test('rollout pause and resume change a Deployment, and reject invalid states', async () => {
  await out('create deploy held --image=nginx');
  expect(await out('rollout resume deploy/held')).toBe('1 error: deployments.apps "held" is not paused\n');
  expect(await out('rollout pause deploy/held')).toBe('deployment.apps/held paused\n');
  expect(await out('rollout pause deploy/held')).toBe('1 error: deployments.apps "held" is already paused\n');
  expect(await out('rollout restart deploy/held')).toMatch(/can't restart paused deployment/);
  expect(await out('rollout resume deploy/held')).toBe('deployment.apps/held resumed\n');
  expect(await out('rollout undo deploy/held')).toBe(
    '1 error: no rollout history found for deployment "held"\n',
  );
  expect(await out('rollout status rs/held')).toBe(
    '1 error: no rollout has been implemented for replicasets\n',
  );
  await out('delete deploy/held');
  await rig.client.create({ ...deployment(1, { paused: true }), metadata: { name: 'new' } });
  expect(await out('rollout history deploy/new')).toBe('deployment.apps/new \nNo rollout history found.\n');
  await out('delete deploy/new');
});

test('scale retries after a concurrent update, unless --resource-version is given', async () => {
  await out('create deploy busy --image=nginx --replicas=2');
  const before = await rig.client.get('deploy', 'busy');
  const { scale } = Client.prototype;
  let changes = 0;
  const spy = jest.spyOn(Client.prototype, 'scale').mockImplementation(async function (
    this: Client,
    ...args
  ) {
    const now = await scale.apply(this, args);
    const isRead = args[2] === undefined;
    if (isRead && changes < 3) {
      changes += 1;
      await rig.client.patch('deploy', 'busy', { metadata: { labels: { changes: `${changes}` } } });
    }
    return now;
  });
  expect(await out('scale deploy/busy --current-replicas=2 --replicas=0')).toBe(
    'deployment.apps/busy scaled\n',
  );
  spy.mockRestore();
  const { resourceVersion } = before.metadata;
  expect(await out(`scale deploy/busy --replicas=1 --resource-version=${resourceVersion}`)).toMatch(
    /Conflict/,
  );
  expect(changes).toBe(3);
  await out('delete deploy/busy');
});

test('a flag with an optional value does not consume the next argument', async () => {
  await out('create deploy alone --image=nginx');
  expect(await out('rollout status -w deploy/alone')).toMatch(
    /^deployment "alone" successfully rolled out$/m,
  );
  expect(await out('delete --cascade --wait deploy/alone')).toBe('deployment.apps "alone" deleted\n');
  // Only part of this flag's value is optional, so it consumes the next argument.
  expect((await rig.run('up --listen 10.0.0.1 --nats-keys /nowhere')).err).toContain('/nowhere');
});

test('scale, rollout and delete accept several objects by name, selector or --all', async () => {
  for (const name of ['a', 'b']) await out(`create deploy ${name} --image=nginx`);
  expect(await out('scale deploy -l app=a --replicas=0')).toBe('deployment.apps/a scaled\n');
  expect(await out('scale deploy --all --replicas=0')).toBe(
    'deployment.apps/a scaled\ndeployment.apps/b scaled\n',
  );
  const both = parseAllDocuments(await out('scale deploy --all --replicas=1 -o yaml'));
  expect(both.map((one) => one.toJS().spec.replicas)).toEqual([1, 1]);
  expect(await out('scale deploy --replicas=0')).toMatch(/^1 error: .*no name was specified\n$/);
  expect(await out('scale deploy -l app=c --replicas=0')).toBe('1 error: no objects passed to scale\n');
  expect(await out('scale deploy b -l app=a --replicas=1')).toBe(
    '1 error: name cannot be provided when a selector is specified\n',
  );
  expect(await rig.run('scale deploy none a --replicas=0')).toEqual({
    code: 1,
    out: 'deployment.apps/a scaled\n',
    err: 'Error from server (NotFound): deployments.apps "none" not found\n',
  });
  expect(await out('label deploy a tier=front')).toBe('deployment.apps/a labeled\n');
  expect(await out('rollout restart deploy')).toBe(
    'deployment.apps/a restarted\ndeployment.apps/b restarted\n',
  );
  expect(await out('rollout pause deploy -l app=a')).toBe('deployment.apps/a paused\n');
  expect(await rig.run('rollout pause deploy')).toEqual({
    code: 1,
    out: 'deployment.apps/b paused\n',
    err: 'error: deployments.apps "a" is already paused\n',
  });
  expect(await out('delete deploy a b -o name')).toBe('deployment.apps/a\ndeployment.apps/b\n');
  expect((await rig.run('rollout status deploy')).err).toBe('No resources found in default namespace.\n');
});

test('create deployment generates the same Deployment as kubectl', async () => {
  const generated = await out(
    'create deployment web --image=registry.example/busy_box:1 --port=80 -r 2 --dry-run=client -o yaml -- sleep 9',
  );
  expect(parse(generated)).toEqual({
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name: 'web', labels: { app: 'web' } },
    spec: {
      replicas: 2,
      selector: { matchLabels: { app: 'web' } },
      template: {
        metadata: { labels: { app: 'web' } },
        spec: {
          containers: [
            {
              name: 'busy-box',
              image: 'registry.example/busy_box:1',
              command: ['sleep', '9'],
              ports: [{ containerPort: 80 }],
            },
          ],
        },
      },
    },
  });
  expect(await out('create deployment web')).toMatch(/required flag\(s\) "image" not set/);
  expect(await out('create deployment web sleep --image=nginx')).toBe(
    '1 error: exactly one NAME is required, got 2\n',
  );
});

const web: any = { ...deployment(3), metadata: { ...deployment(3).metadata, generation: 2, uid: 'd' } };

test.each([
  [{ observedGeneration: 1 }, 'Waiting for deployment spec update to be observed...'],
  [{ updatedReplicas: 1 }, '1 out of 3 new replicas have been updated...'],
  [{ updatedReplicas: 3, replicas: 4 }, '1 old replicas are pending termination...'],
  [{ updatedReplicas: 3, replicas: 3, availableReplicas: 2 }, '2 of 3 updated replicas are available...'],
  [{ updatedReplicas: 3, replicas: 3, availableReplicas: 3 }, 'successfully rolled out'],
])('rollout status reports %j as: %s', (status, suffix) => {
  const { text } = rolloutProgress({ ...web, status: { observedGeneration: 2, ...status } }, 0);
  expect(text.endsWith(suffix)).toBe(true);
});

test('rollout status reports an exceeded deadline and a revision mismatch', () => {
  const conditions = [{ type: 'Progressing', status: 'False', reason: 'ProgressDeadlineExceeded' }];
  const failed = { ...web, status: { observedGeneration: 2, conditions } };
  expect(() => rolloutProgress(failed, 0)).toThrow('deployment "web" exceeded its progress deadline');
  expect(() => rolloutProgress(web, 7)).toThrow(
    'desired revision (7) is different from the running revision (0)',
  );
});

test('get -o wide adds containers, images and selector', () => {
  for (const plural of ['deployments', 'replicasets']) {
    const cells = columnsOf(findKind(plural)!, true).map(({ cell }) => cell(web, NOW_MS));
    expect(cells.slice(-3)).toEqual(['main', 'nginx', 'app=web']);
  }
});

function described(write: (page: DescribeWriter) => void): string {
  const page = new DescribeWriter({ nowMs: NOW_MS, utcOffsetMinutes: () => 0 });
  write(page);
  return page.toString();
}

const TEMPLATE = `Pod Template:
  Labels:  app=web
  Containers:
   main:
    Image:         nginx
    Port:          <none>
    Host Port:     <none>
    Environment:   <none>
    Mounts:        <none>
  Volumes:         <none>
  Node-Selectors:  <none>
  Tolerations:     <none>
`;

test('describe prints a Deployment and a ReplicaSet like kubectl', () => {
  const owner = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web', uid: 'd', controller: true };
  const set: any = { ...replicaSet(3), status: { replicas: 2 } };
  set.metadata = { ...set.metadata, name: 'web-5d', uid: 's', ownerReferences: [owner] };
  const conditions = [{ type: 'Available', status: 'True', reason: 'MinimumReplicasAvailable' }];
  const object = { ...web, status: { replicas: 2, updatedReplicas: 2, conditions } };
  object.metadata = { ...web.metadata, creationTimestamp: '2026-01-01T11:00:00Z' };
  object.spec = { ...web.spec, strategy: { type: 'Recreate' } };
  const old: any = { ...replicaSet(0, { template: template('nginx:1') }), metadata: { name: 'web-4c' } };
  expect(described((page) => describeDeployment(page, object, [old, set], []))).toBe(`Name:               web
Namespace:          default
CreationTimestamp:  Thu, 01 Jan 2026 11:00:00 +0000
Labels:             <none>
Annotations:        <none>
Selector:           app=web
Replicas:           3 desired | 2 updated | 2 total | 0 available | 0 unavailable
StrategyType:       Recreate
MinReadySeconds:    0
${TEMPLATE}Conditions:
  Type           Status  Reason
  ----           ------  ------
  Available      True    MinimumReplicasAvailable
OldReplicaSets:  web-4c (0/0 replicas created)
NewReplicaSet:   web-5d (2/3 replicas created)
Events:          <none>
`);
  const pod: any = {
    metadata: { ownerReferences: [{ uid: 's', controller: true }] },
    status: { phase: 'Running' },
  };
  expect(described((page) => describeReplicaSet(page, set, [pod], []))).toBe(`Name:           web-5d
Namespace:      default
Selector:       app=web
Labels:         <none>
Annotations:    <none>
Controlled By:  Deployment/web
Replicas:       2 current / 3 desired
Pods Status:    1 Running / 0 Waiting / 0 Succeeded / 0 Failed
${TEMPLATE}Events:            <none>
`);
});
