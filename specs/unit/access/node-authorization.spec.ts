// Node authorization. A node, identified by the request's subject, can access only its own Node, its pods and the
// objects that they reference. Errors use Kubernetes' messages.

import { NODE_EVENT_TYPES, NODE_FACT_TYPES } from '../../../actors/access/node-authorizer/rules.ts';
import { FACT_MESSAGES } from '../../../actors/fact-messages.ts';
import { MAIL_MESSAGES } from '../../../actors/messages.ts';
import { decode, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, shardOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { RELEASE } from '../../../schemas/version.ts';
import { KernelWorld, podNamed } from '../../support/kernel-world.ts';
import { claim, podUsing, volume } from '../../support/storage-world.ts';

const subjects = subjectsOf('spec');
const pod = (name: string): ActorId => ({ plural: 'pods', namespace: 'default', name });
const secret = (name: string): ActorId => ({ plural: 'secrets', namespace: 'default', name });
const service = (name: string): ActorId => ({ plural: 'services', namespace: 'default', name });
const nodeId = (name: string): ActorId => ({ plural: 'nodes', namespace: '', name });

function secretNamed(name: string) {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name }, stringData: { word: `of-${name}` } };
}

const uses = (name: string, nodeName: string) => ({
  nodeName,
  containers: [
    {
      name: 'main',
      image: 'nginx',
      env: [{ name: 'WORD', valueFrom: { secretKeyRef: { name, key: 'word' } } }],
    },
  ],
});

/** Starts two nodes, each with one pod that references one Secret. */
async function started() {
  const world = new KernelWorld();
  const { kernel } = await world.host('h1');
  const agents = { n1: await world.agent('n1'), n2: await world.agent('n2') };
  const client = world.client();
  for (const [name, node] of [
    ['mine', 'n1'],
    ['theirs', 'n2'],
  ] as const) {
    await world.clock.until(client.create(secretNamed(name)));
    await world.clock.until(client.create(podNamed(name, uses(name, node))));
    const bound = client.pod(`default/${name}`).until((one) => one.spec?.nodeName === node);
    await world.clock.until(bound);
  }
  const bus = world.network.bus('machine');
  const rawRequest = async (subject: string, body?: unknown, headers: Record<string, string> = {}) => {
    const data = body === undefined ? new Uint8Array(0) : encode(body);
    const reply = await world.clock.until(bus.request(subject, data, { timeoutMs: 30_000, headers }));
    return decode(reply.data) as any;
  };
  const apiRequest = (node: string, verb: string, id: ActorId, body?: unknown, options: object = {}) =>
    rawRequest(subjects.fromNode(node).api(verb, id), body, { [HEADER.options]: JSON.stringify(options) });
  const sendToActor = (node: string, id: ActorId, event: object, headers: Record<string, string> = {}) =>
    rawRequest(subjects.fromNode(node).mail(shardOf(id, 64), id), event, headers);
  return { world, kernel, client, agents, apiRequest, sendToActor, rawRequest };
}

let fixture: Awaited<ReturnType<typeof started>>;
beforeAll(async () => {
  fixture = await started();
});

test.each([
  ['its own Node', 'get', nodeId('n1'), undefined, {}],
  ['another Node, for pod routes', 'get', nodeId('n2'), undefined, {}],
  ['its own pod', 'get', pod('mine'), undefined, {}],
  ['the pods bound to it', 'list', pod(''), undefined, { fieldSelector: 'spec.nodeName=n1' }],
  ['a secret that its pod refers to', 'get', secret('mine'), undefined, {}],
  ['all Services', 'list', { plural: 'services', namespace: '', name: '' }, undefined, {}],
  ['all EndpointSlices', 'list', { plural: 'endpointslices', namespace: '', name: '' }, undefined, {}],
  ['the apply of its own Node', 'apply', nodeId('n1'), { metadata: { labels: { zone: 'a' } } }, {}],
] as const)('a node is allowed: %s', async (_what, verb, id, body, options) => {
  const reply = await fixture.apiRequest(
    'n1',
    verb,
    id,
    body && { ...object('Node', 'n1'), ...body },
    options,
  );
  expect(reply).not.toHaveProperty('status', 'Failure');
  expect(reply.kind).toMatch(/^(Node|Pod|PodList|Secret|ServiceList|EndpointSliceList)$/);
});

test('a node can read the CSI Secrets only of volumes that its pods use', async () => {
  const { world, client, apiRequest } = fixture;
  for (const [name, node] of [
    ['ours', 'n1'],
    ['others', 'n2'],
  ] as const) {
    await world.clock.until(client.create(secretNamed(`key-of-${name}`)));
    const nodeStageSecretRef = { name: `key-of-${name}`, namespace: 'default' };
    const csi = { driver: 'd', volumeHandle: name, nodeStageSecretRef };
    await world.clock.until(client.create(volume(name, '1Gi', { hostPath: undefined, csi })));
    await world.clock.until(client.create(claim(name, '1Gi', { volumeName: name })));
    await world.clock.advance(1_000);
    await world.clock.until(client.create(podUsing(`with-${name}`, [name], { nodeName: node })));
  }
  expect(await apiRequest('n1', 'get', secret('key-of-ours'))).toMatchObject({ kind: 'Secret' });
  expect(await apiRequest('n1', 'get', secret('key-of-others'))).toMatchObject({ reason: 'Forbidden' });
});

function object(kind: string, name: string) {
  return { apiVersion: 'v1', kind, metadata: { name } };
}

const user = 'User "system:node:n1" cannot';
const inNamespace = 'in API group "" in the namespace "default"';
const related = "no relationship found between node 'n1' and this object";

test.each([
  [
    'get',
    secret('theirs'),
    {},
    `secrets "theirs" is forbidden: ${user} get resource "secrets" ${inNamespace}: ${related}`,
  ],
  [
    'get',
    secret('none'),
    {},
    `secrets "none" is forbidden: ${user} get resource "secrets" ${inNamespace}: ${related}`,
  ],
  [
    'list',
    secret(''),
    {},
    `secrets is forbidden: ${user} list resource "secrets" ${inNamespace}: can only read individual resources of this type`,
  ],
  [
    'get',
    secret('mine'),
    { resourceVersion: '1' },
    `secrets "mine" is forbidden: ${user} get resource "secrets" ${inNamespace}: can only read the current version`,
  ],
  [
    'delete',
    secret('mine'),
    {},
    `secrets "mine" is forbidden: ${user} delete resource "secrets" ${inNamespace}`,
  ],
  [
    'get',
    pod('theirs'),
    {},
    `pods "theirs" is forbidden: ${user} get resource "pods" ${inNamespace}: ${related}`,
  ],
  [
    'list',
    pod(''),
    { fieldSelector: 'spec.nodeName=n2' },
    `pods is forbidden: ${user} list resource "pods" ${inNamespace}: can only list/watch pods with spec.nodeName field selector`,
  ],
  [
    'delete',
    service('web'),
    {},
    `services "web" is forbidden: ${user} delete resource "services" ${inNamespace}`,
  ],
  ['usage', pod('mine'), {}, `pods "mine" is forbidden: ${user} usage resource "pods" ${inNamespace}`],
  ['delete', pod('mine'), {}, `pods "mine" is forbidden: ${user} delete resource "pods" ${inNamespace}`],
  [
    'delete',
    nodeId('n1'),
    {},
    `nodes "n1" is forbidden: ${user} delete resource "nodes" in API group "" at the cluster scope`,
  ],
  [
    'list',
    { plural: 'namespaces', namespace: '', name: '' },
    {},
    `namespaces is forbidden: ${user} list resource "namespaces" in API group "" at the cluster scope`,
  ],
] as const)('forbids a node to %s %j', async (verb, id, options, message) => {
  const reply = await fixture.apiRequest('n1', verb, id, undefined, options);
  expect(reply.message ?? reply).toBe(message);
  expect(reply).toMatchObject({ status: 'Failure', reason: 'Forbidden', code: 403 });
});

test.each([
  [nodeId('n2'), {}, 'nodes "n2" is forbidden: node "n1" is not allowed to modify node "n2"'],
  [
    nodeId('n1'),
    {
      metadata: {
        name: 'n1',
        labels: { 'node-restriction.kubernetes.io/pci': 'yes', 'kubernetes.io/os': 'linux' },
      },
    },
    'nodes "n1" is forbidden: node "n1" is not allowed to set the following labels: node-restriction.kubernetes.io/pci',
  ],
  [
    nodeId('n1'),
    { spec: { taints: [{ key: 'a', effect: 'NoSchedule' }] } },
    'nodes "n1" is forbidden: node "n1" is not allowed to modify taints',
  ],
] as const)('forbids a node to apply %j with %j', async (id, more, message) => {
  const reply = await fixture.apiRequest('n1', 'apply', id, { ...object('Node', id.name), ...more });
  expect(reply.message).toBe(message);
});

/** An owner that does not exist, so the garbage collector would delete its dependents. */
const OWNER = { apiVersion: 'v1', kind: 'Namespace', name: 'none', uid: 'none' };

test.each([
  [{ spec: { podCIDR: '10.244.1.0/24' } }, 'modify podCIDR'],
  [{ spec: null }, 'modify podCIDR'],
  [{ spec: { taints: null } }, 'modify taints'],
  [{ spec: { taints: [] } }, 'modify taints'],
  [{ metadata: { ownerReferences: [OWNER] } }, 'modify ownerReferences'],
  [{ metadata: { labels: null } }, 'set the following labels: node-restriction.kubernetes.io/zone'],
] as const)('forbids a node to patch itself with %j', async (patch, what) => {
  const { apiRequest, client, world } = fixture;
  const labels = { 'node-restriction.kubernetes.io/zone': 'secure' };
  const taints = [{ key: 'a', effect: 'PreferNoSchedule' }];
  await world.clock.until(client.patch('nodes', 'n1', { metadata: { labels }, spec: { taints } }));
  const before = await world.clock.until(client.get('nodes', 'n1'));
  const reply = await apiRequest('n1', 'patch', nodeId('n1'), patch);
  expect(reply.message).toBe(`nodes "n1" is forbidden: node "n1" is not allowed to ${what}`);
  expect(await world.clock.until(client.get('nodes', 'n1'))).toMatchObject({
    metadata: { labels: before.metadata.labels },
    spec: before.spec!,
  });
});

test("rejects a change of a node's podCIDR from any client", async () => {
  const { client, world } = fixture;
  const changed = client.patch('nodes', 'n1', { spec: { podCIDR: '10.244.9.0/24' } });
  await expect(world.clock.until(changed)).rejects.toMatchObject({
    message:
      'Node "n1" is invalid: spec.podCIDRs: Forbidden: node updates may not change podCIDR except from "" to valid',
  });
});

test('takes the sender of a report from the subject, not from the body or headers', async () => {
  const { client, world, sendToActor } = fixture;
  const { metadata } = await world.clock.until(client.get('pods', 'theirs'));
  const forged = {
    type: 'node.reported',
    node: 'n2',
    uid: metadata.uid,
    counter: 9e12,
    status: { phase: 'Failed' },
    gone: false,
  };
  const asOther = await sendToActor('n1', pod('theirs'), forged, { [HEADER.from]: 'node/n2' });
  expect(asOther.message).toBe('pods "theirs" is forbidden: node "n1" is not allowed to act as node "n2"');
  // Under its own name the report is authorized, and the reply says that the pod is unknown.
  expect(await sendToActor('n1', pod('theirs'), { ...forged, node: 'n1' })).toMatchObject({
    accepted: false,
    unknown: true,
  });
  const after = await world.clock.until(client.get('pods', 'theirs'));
  expect(after.status).toMatchObject({ phase: 'Running' });
});

test.each([
  [nodeId('n2'), { type: 'node.described', status: {} }, 'node "n1" is not allowed to modify node "n2"'],
  [nodeId('n1'), { type: 'node.silent' }, 'node "n1" is not allowed to send "node.silent"'],
  [pod('mine'), { type: 'pod.granted', node: 'n1' }, 'node "n1" is not allowed to send "pod.granted"'],
  [pod('mine'), { type: 'object.delete', body: {} }, 'node "n1" is not allowed to send "object.delete"'],
  [secret('mine'), { type: 'object.patch', body: {} }, 'node "n1" is not allowed to send "object.patch"'],
])('forbids a node to send %j the message %j', async (id, event, message) => {
  const reply = await fixture.sendToActor('n1', id, event);
  expect(reply).toMatchObject({ code: 403, message: `${id.plural} "${id.name}" is forbidden: ${message}` });
});

test('a node can create, read and update only Events whose source is that node', async () => {
  const { apiRequest, kernel, world } = fixture;
  const id = { plural: 'events', namespace: 'default', name: 'mine.1' };
  const event = (host: string, count: number) => ({
    ...object('Event', 'mine.1'),
    metadata: { name: 'mine.1', namespace: 'default' },
    source: { component: 'kubelet', host },
    reportingInstance: host,
    count,
  });
  expect((await apiRequest('n1', 'apply', id, event('n2', 1))).message).toBe(
    'events "mine.1" is forbidden: node "n1" is not allowed to record Events for another source',
  );
  expect(await apiRequest('n1', 'create', id, event('n1', 1))).toMatchObject({ kind: 'Event', count: 1 });
  expect((await apiRequest('n1', 'create', id, event('n1', 3))).message).toBe(
    'events "mine.1" already exists',
  );
  expect(await apiRequest('n1', 'apply', id, event('n1', 2))).toMatchObject({ kind: 'Event', count: 2 });
  expect((await apiRequest('n2', 'apply', id, event('n2', 7))).message).toBe(
    'events "mine.1" is forbidden: node "n2" is not allowed to change Events of another source',
  );
  expect((await apiRequest('n1', 'apply', { ...id, name: 'other' }, event('n1', 1))).message).toBe(
    'metadata.name: Invalid value: "mine.1": must match the request',
  );
  expect(await apiRequest('n1', 'get', id)).toMatchObject({ count: 2 });
  expect((await apiRequest('n2', 'get', id)).message).toBe('events "mine.1" not found');
  expect(kernel.recorder.dropped).toBe(0);
  expect(await world.clock.until(world.client('c2').list('events'))).toMatchObject({ kind: 'EventList' });
});

test("forwards a pod's facts only from the node that runs it", async () => {
  const { world } = fixture;
  const facts = world.facts();
  const machine = world.network.bus('machine');
  const announce = (node: string, id: ActorId, fact: string) =>
    machine.publish(subjects.fromNode(node).fact(id, fact), encode({}));
  announce('n2', pod('mine'), 'pulling');
  announce('n1', pod('mine'), 'deleted');
  announce('n1', secret('mine'), 'pulling');
  announce('n1', pod('mine'), 'pulling');
  await world.clock.advance(100);
  expect(facts).toEqual(['pods.default.mine.pulling']);
});

test("any host serves the cluster's name, shard count and networks, and its release, to a node", async () => {
  expect(await fixture.rawRequest(subjects.fromNode('n1').cluster('shape'))).toEqual({
    cluster: 'spec',
    shards: 64,
    networks: { podNetwork: '10.244.0.0/16', serviceNetwork: '10.96.0.0/16' },
    troupe: RELEASE,
  });
  expect(await fixture.rawRequest(subjects.fromNode('n1').cluster('guess'))).toMatchObject({ code: 405 });
});

test('the message table lists exactly the messages and facts that agents are authorized to send', () => {
  const documented = MAIL_MESSAGES.filter(({ from }) => from === 'agent').map(({ subject, body }) => {
    expect(subject).toMatch(/^troupe\.<cluster>\.from\.<node>\.mail\.<shard>\./);
    return `${subject.split('.')[6]} ${JSON.stringify(body)}`;
  });
  expect(documented).toHaveLength(Object.values(NODE_EVENT_TYPES).flat().length);
  expect(documented.map((line) => line.split(' ')[0]).sort()).toEqual(
    Object.entries(NODE_EVENT_TYPES)
      .flatMap(([plural, events]) => events.map(() => plural))
      .sort(),
  );
  const documentedFacts = FACT_MESSAGES.filter(({ from }) => from === 'agent').map(({ subject }) =>
    subject.split('.').at(-1),
  );
  expect(documentedFacts).toEqual(NODE_FACT_TYPES);
});
