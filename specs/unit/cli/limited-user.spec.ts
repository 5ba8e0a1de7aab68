// What commands print for a user whose role allows only a part of a request.
import { Client } from '../../../client/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { Rig } from './rig.ts';

const RBAC = 'rbac.authorization.k8s.io/v1';
const AS_ALICE = { onBehalfOf: { username: 'alice', groups: [] } };

let rig: Rig;
beforeAll(async () => {
  rig = await Rig.start();
  const resources = ['services', 'configmaps', 'events', 'serviceaccounts', 'roles', 'natsstreams'];
  const rules = [{ apiGroups: ['*'], resources, verbs: ['get', 'list', 'create', 'patch', 'update'] }];
  const metadata = { name: 'alice' };
  await rig.client.create({ apiVersion: RBAC, kind: 'Role', metadata, rules });
  const binding = { roleRef: { kind: 'Role', name: 'alice' }, subjects: [{ kind: 'User', name: 'alice' }] };
  await rig.client.create({ apiVersion: RBAC, kind: 'RoleBinding', metadata, ...binding });
  // The rig's connection is the administrator's, so reads are refused here.
  for (const method of ['get', 'list'] as const) {
    const read: any = Client.prototype[method];
    jest.spyOn(Client.prototype, method).mockImplementation(async function (this: Client, ...args: any[]) {
      const [plural] = /^(secrets|daemonsets)/.exec(args[0]) ?? [];
      if (plural) throw new TroupeError('FORBIDDEN', `${plural} is forbidden`);
      return read.apply(this, args);
    });
  }
  await rig.run('create service clusterip web --tcp 80');
  await rig.run('create configmap web');
});
afterAll(() => rig.stop());

test.each([
  ['get all', 'service/web|^web', 'daemonsets'],
  ['get secrets,configmaps -o name', 'configmap/web', 'secrets'],
  ['get secrets,configmaps -o json', '"name": "web"', 'secrets'],
  ['get secret/a configmap/web --ignore-not-found', 'web', 'secrets'],
  ['describe secrets,configmaps', 'Name: +web', 'secrets'],
  ['describe secret/a configmap/web', 'Name: +web', 'secrets'],
])('%s prints what she may read, and the errors', async (line, shown, refused) => {
  expect(await rig.run(line, AS_ALICE)).toEqual({
    code: 1,
    out: expect.stringMatching(new RegExp(shown, 'm')),
    err: expect.stringContaining(`Error from server (Forbidden): ${refused}`),
  });
});

test.each(['get secrets', 'get secrets -o json', 'describe secrets'])(
  '%s prints only its error',
  async (line) => {
    const err = expect.stringMatching(/^Error from server \(Forbidden\).*\n$/);
    expect(await rig.run(line, AS_ALICE)).toEqual({ code: 1, out: '', err });
  },
);

test.each([
  {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'a', annotations: { 'nats.troupe.dev/publish': 'a.>,b.>' } },
  },
  {
    apiVersion: 'jetstream.troupe.dev/v1',
    kind: 'NatsStream',
    metadata: { name: 'a' },
    spec: { subjects: ['a.>'] },
  },
  {
    apiVersion: RBAC,
    kind: 'Role',
    metadata: { name: 'a' },
    rules: [{ apiGroups: [''], resources: ['pods', 'secrets'], verbs: ['get'], resourceNames: ['a\nb'] }],
  },
])('each rule that a $kind lacks has a line', async (object) => {
  const { err } = await rig.run('apply -f a.json', {
    ...AS_ALICE,
    files: { 'a.json': JSON.stringify(object) },
  });
  expect(err).toMatch(/^Error from server .* not currently held:\n(\{APIGroups:.*\}\n)+$/);
});

test("a line feed in the object's name adds no line", async () => {
  const rules = [{ apiGroups: [''], resources: ['pods'], verbs: ['get'] }];
  const files = {
    'a.json': JSON.stringify({ apiVersion: RBAC, kind: 'Role', metadata: { name: 'a\nb' }, rules }),
  };
  const { err } = await rig.run('apply -f a.json', { ...AS_ALICE, files });
  expect(err).toMatch(/"a\\nb" is forbidden.*not currently held/);
});
