// Admission applies to the dead letters that users write, and not to those that the runtime stores.

import { storeDeadLetter } from '../../../actors/machines/failures/dead-letters.ts';
import { relayRequest } from '../../../actors/user-kinds/hosting/message-relay.ts';
import { type ClusterOptions, startCluster, TroupeError } from '../../../index.ts';
import { encode, HEADER } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { add, journalKind, STREAMS } from '../../support/journal.ts';

const JOURNALS = 'journals.actors.troupe.dev';
const Journal = journalKind({ actor: ({ tokens }) => ({ namespace: 'shop', id: tokens[1]! }) });
const rules = [
  { apiGroups: ['messaging.troupe.dev'], apiVersions: ['*'], resources: ['*'], operations: ['*'] },
];
const configuration = (kind: string, fields: object) => ({
  apiVersion: 'admissionregistration.k8s.io/v1',
  kind,
  metadata: { name: 'none' },
  ...fields,
});
const letter = (metadata: object = {}) => ({
  apiVersion: 'messaging.troupe.dev/v1',
  kind: 'DeadLetter',
  metadata: { name: 'mine', namespace: 'shop', ...metadata },
  spec: { kind: JOURNALS, origin: 'actor', code: 'CONFLICT' },
});
const OWNED = { ownerReferences: [{ apiVersion: 'v1', kind: 'ConfigMap', name: 'a', uid: 'a' }] };

const OBSTACLES: Record<string, object[]> = {
  quota: [
    {
      apiVersion: 'v1',
      kind: 'ResourceQuota',
      metadata: { name: 'none', namespace: 'shop' },
      spec: { hard: { 'count/deadletters.messaging.troupe.dev': '0' } },
    },
  ],
  Policy: [
    configuration('ValidatingAdmissionPolicy', {
      spec: { matchConstraints: { resourceRules: rules }, validations: [{ expression: 'false' }] },
    }),
    configuration('ValidatingAdmissionPolicyBinding', {
      spec: { policyName: 'none', validationActions: ['Deny'] },
    }),
  ],
};

test.each(Object.keys(OBSTACLES))("a %s refuses only a user's dead letters [long]", async (obstacle) => {
  const options: ClusterOptions = {
    definitions: [Journal],
    streams: STREAMS,
    nodes: 0,
    time: 'virtual',
    seed: 1,
  };
  await using cluster = await startCluster(options);
  await cluster.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  for (const object of OBSTACLES[obstacle]!) await cluster.apply(object as any);
  await cluster.advance('5s');
  const letters = async () => (await cluster.list('deadletters', { namespace: 'shop' })).items;
  await expect(cluster.create(letter() as any)).rejects.toThrow(obstacle);

  for (const data of [{ type: 'throw' }, { type: 'throw' }, add(1)])
    await cluster.streams.publish('items.a', data);
  await cluster.advance('1m');
  expect(await letters()).toHaveLength(2);
  const journal = await cluster.actor(Journal, { namespace: 'shop', id: 'a' }).get();
  expect(journal.status.context.items).toEqual([1]);

  await cluster.delete('namespaces', 'shop');
  await cluster.advance('1m');
  await expect(cluster.get('namespaces', 'shop')).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect(await letters()).toEqual([]);
});

test.each(['FORBIDDEN', 'INVALID'] as const)(
  'the sender keeps its message after %s from a host',
  async (code) => {
    const router = { ask: () => Promise.reject(new TroupeError(code, 'denied')) };
    const world = { bus: { maxPayloadBytes: 2 ** 20 }, trace: { log() {} } };
    const stored = storeDeadLetter({ router, world } as any, {
      id: '1',
      owner: { plural: 'journals_actors_troupe_dev', namespace: 'shop', name: 'a' },
      origin: 'actor',
      event: add(1),
      error: new TroupeError('CONFLICT', 'vetoed'),
    });
    await expect(stored).rejects.toMatchObject({
      code: 'UNAVAILABLE',
      message: 'its dead letter cannot be stored: denied',
    });
  },
);

test('a service that owns dead letters stores its own as the runtime, and its children as a user', async () => {
  const subjects = subjectsOf('dev');
  const request = jest.fn(async (..._: any[]) => ({}));
  const view = { freshness: { confirm: () => Promise.reject(new Error('authorized as a user')) } };
  const host = { subjects, limits: { shards: 1 }, world: { bus: { request } }, registry: new Map(), view };
  const owns = ['deadletters'];
  const grant = { kinds: [JOURNALS], owns, watches: [], sends: [], publish: [], streams: [] };
  const relay = (body: object) =>
    relayRequest(host as any, { grant, user: { username: 'shop' } } as any, {
      head: { subject: subjects.mail(0, { plural: 'deadletters', namespace: 'shop', name: 'mine' }) },
      data: encode({ type: 'object.create', body }),
    });
  await relay(letter());
  expect(request.mock.calls[0]![2].headers).toEqual({ [HEADER.from]: 'host' });
  await expect(relay(letter(OWNED))).rejects.toThrow('authorized as a user');
});
