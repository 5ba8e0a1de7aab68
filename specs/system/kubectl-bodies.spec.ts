// Checks the Protocol Buffers field numbers against the real kubectl: each body that it sends must decode to the JSON
// of its dry run.
import { decodeBody } from '../../gateway/bodies/decode.ts';
import { podKind } from '../../schemas/pod/kind.ts';
import { everyField } from '../support/every-field.ts';
import { type RecordingApi, recordingApi } from '../support/recording-api.ts';

let api: RecordingApi;
beforeAll(async () => {
  api = await recordingApi([podKind]);
});
afterAll(() => api[Symbol.asyncDispose]());

async function sentBy(line: string): Promise<any> {
  const { sent, stderr } = await api.run(line);
  if (sent.length === 0) throw new Error(`nothing was sent: ${stderr}`);
  expect(sent[0]!.type).toBe('application/vnd.kubernetes.protobuf');
  return decodeBody(sent[0]!.body, sent[0]!.type);
}

/** Removes null and `{}`, which Go also writes in JSON for unset fields. */
function withoutEmpty(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutEmpty);
  if (typeof value !== 'object' || value === null) return value ?? undefined;
  const entries = Object.entries(value).map(([key, inner]) => [key, withoutEmpty(inner)] as const);
  const kept = entries.filter(([, inner]) => inner !== undefined);
  return kept.length > 0 ? Object.fromEntries(kept) : undefined;
}

test.each([
  'create deployment web --image=nginx:1 --image=envoy --replicas=0',
  'create deployment web --image=nginx --port=80 -- sleep 1',
  'create job sum --image=busybox -- expr 1 + 1',
  'create cronjob nightly --image=busybox --schedule=@daily --restart=Never',
  'create namespace shop',
  'create configmap colours --from-literal=sky=blue --from-literal=empty=',
  'create secret generic keys --from-literal=door=ä --type=shop/key',
  'create secret docker-registry pull --docker-server=r --docker-username=u --docker-password=p',
  'create service clusterip web --tcp=80:8080 --tcp=443:https',
  'create service clusterip web --clusterip=None',
  'create service nodeport web --tcp=80 --node-port=30080',
  'create service loadbalancer web --tcp=80',
  'create service externalname web --external-name=example.org',
  'create priorityclass none --value=0 --description=least --preemption-policy=Never',
  'create priorityclass high --value=-5 --global-default',
  'create poddisruptionbudget web --selector=app=web --min-available=50%',
  'create poddisruptionbudget web --selector=app=web,tier=x --max-unavailable=0',
])('decodes the Protocol Buffers body of kubectl %s', async (line) => {
  const decoded = await sentBy(line);
  const { stdout } = await api.run(line.replace(/( -- .*)?$/, ' --dry-run=client -o json$1'));
  expect(withoutEmpty(decoded)).toEqual(withoutEmpty(JSON.parse(stdout)));
});

test('every pod field has the same Protocol Buffers field number as in kubectl', async () => {
  const pod = everyField(podKind);
  pod.metadata.name = 'web';
  api.answers.set('/api/v1/namespaces/default/pods/web', pod);
  const keep = ['labels', 'annotations', 'liveness', 'readiness', 'startup', 'init-containers'];
  const flags = keep.map((field) => `--keep-${field}=true`).join(' ');
  const copy = await sentBy(`debug web --copy-to=copy --image=busybox --container=dbg --same-node ${flags}`);
  const { containers, ...rest } = copy.spec;
  expect(containers.pop()).toMatchObject({ name: 'dbg', image: 'busybox' });
  // An older kubectl sends fewer fields, but Troupe must know every field that it sends.
  expect(pod.spec).toMatchObject({ ...rest, containers });
  expect(Object.keys(rest).length).toBeGreaterThan(30);
  expect(copy.metadata.annotations).toEqual(pod.metadata.annotations);
});
