import { startCluster } from 'troupe';
import { referencedKeys } from '../../../actors/access/node-authorizer/references.ts';
import { podOutline } from '../../../actors/pod/outline.ts';
import { podRequestsOf } from '../../../actors/pod/requests.ts';
import { decodeRecord, encodeRecord } from '../../../actors/runtime/index.ts';
import { outlineIn, withOutline } from '../../../actors/runtime/store/outline.ts';
import { podClaimsOf } from '../../../actors/volume/pod-claims.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { podKind } from '../../../schemas/pod/kind.ts';
import { everyField } from '../../support/every-field.ts';

const PODS = 60;
const asStored = (value: unknown) => JSON.parse(JSON.stringify(value));
const recordOf = (object: object, value = 'running'): any => ({ object, actor: { value, context: {} } });

async function startPods(hosts: number) {
  await using cluster = await startCluster({ hosts, nodes: 3, time: 'virtual' });
  await cluster.advance('10s');
  const counts = { foreign: 0, decoded: 0, outlines: 0 };
  for (const { kernel } of cluster.hosts) {
    kernel.view.afterChange(({ key, now }) => {
      if (!now || !key.startsWith('pods.')) return;
      if (outlineIn(now.value)) counts.outlines += 1;
      if (kernel.owns(idOfKey(key))) return;
      counts.foreign += 1;
      if ((now as any).decoded) counts.decoded += 1;
    });
  }
  const spec = { containers: [{ name: 'main', image: 'nginx' }] };
  for (let index = 0; index < PODS; index += 1)
    await cluster.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name: `p${index}` }, spec });
  await cluster.advance('10s');
  const seen = { ...counts };
  const phases = (await cluster.list('pods')).items.map(({ status }) => status?.phase);
  expect(phases).toEqual(Array(PODS).fill('Running'));
  return seen;
}

test('a host decodes no record of a pod that starts on another host', async () => {
  const { foreign, decoded } = await startPods(3);
  expect(foreign).toBeGreaterThanOrEqual(2 * 3 * PODS);
  expect(decoded).toBe(0);
});

test('a single host stores no outlines', async () => {
  expect((await startPods(1)).outlines).toBe(0);
});

test('an outline has the references, claims and requests of its pod', () => {
  const pod: any = everyField(podKind);
  const resources = { requests: { cpu: '100m', memory: '1Mi' }, limits: { 'example.com/gpu': '1' } };
  const ports = [{ containerPort: 80, hostPort: 8080 }];
  Object.assign(pod.spec, { overhead: { cpu: '7m' }, resources: { requests: { memory: '9Mi' } } });
  Object.assign(pod.spec.containers[0], { resources, ports });
  Object.assign(pod.spec.initContainers[0], { resources, ports, restartPolicy: 'Always' });
  pod.status = { phase: 'Running' };
  const derived = (of: any) => [
    [...referencedKeys(of)],
    podClaimsOf(of),
    podRequestsOf(of),
    of.spec.affinity,
  ];
  expect(derived(pod)[2]).toMatchObject({ cpuMillis: 207, extended: { 'example.com/gpu': 2 } });
  expect(derived(asStored(podOutline(recordOf(pod))).object)).toEqual(derived(pod));
});

test('an unschedulable or nominated pod has no outline', () => {
  const pod = { metadata: { name: 'web' }, spec: { containers: [] } };
  expect(podOutline(recordOf(pod, 'unschedulable'))).toBeUndefined();
  expect(podOutline(recordOf({ ...pod, status: { nominatedNodeName: 'n1' } }, 'placing'))).toBeUndefined();
});

describe('the stored form', () => {
  const metadata = { name: 'web', labels: { app: 'wéb' }, annotations: { text: 'ü'.repeat(400) } };
  const record = recordOf({ metadata, spec: { containers: [] } });
  const plain = encodeRecord(record);
  const value = withOutline(plain, podOutline(record)!, 10_000);

  test('is JSON, from which the record and the outline are read separately', () => {
    expect(decodeRecord(value, 'pods.default.web')).toEqual(record);
    expect(outlineIn(value)).toEqual(asStored(podOutline(record)));
  });

  test('has no outline that would not fit in a message', () => {
    expect(withOutline(plain, podOutline(record)!, plain.length + 10)).toBe(plain);
  });

  test("has no outline after an edit, and takes none from a user's data", () => {
    const edited = Buffer.from(Buffer.from(value).toString().replace('wéb', 'another'));
    const forged = encodeRecord({ ...record, actor: { context: { outline: {}, outlineAt: 1 } } });
    expect([outlineIn(edited), outlineIn(forged), outlineIn(plain)]).toEqual([
      undefined,
      undefined,
      undefined,
    ]);
  });
});
