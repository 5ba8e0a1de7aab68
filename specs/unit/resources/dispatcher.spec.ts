// The change dispatcher: which actors reconcile after a change, on which host, and what happens when one throws.
import { assign, setup } from 'xstate';
import { defineKind, machineTypes, summarize } from '../../../actors/resources/index.ts';
import { configMapKind } from '../../../schemas/config-map.ts';
import { controlledBy } from '../../../schemas/owner.ts';
import { KernelWorld } from '../../support/kernel-world.ts';

const summary = summarize(({ record: { object } }: any) => `${object.metadata.name}=${object.data.value}`);
const named = { kind: configMapKind, summary, references: ({ metadata }: any) => [`for-${metadata.name}`] };
const selected = {
  kind: configMapKind,
  summary,
  selector: ({ metadata }: any) => ({
    requirements: [{ key: 'reader', operator: '=' as const, values: [metadata.name] }],
  }),
};

const Reader = defineKind({
  schema: {
    ...configMapKind,
    kind: 'Reader',
    apiVersion: 'spec/v1',
    plural: 'readers',
    singular: 'reader',
    shortNames: [],
  },
  machine: setup({
    types: machineTypes<{ object: any; read: string[] }, { type: 'read'; read: string[] }>(),
  }).createMachine({
    context: ({ input }) => ({ ...input, read: [] }),
    tags: 'settled',
    on: { read: { actions: assign(({ event }) => ({ read: event.read })) } },
  }),
  owns: [{ kind: configMapKind, summary }],
  watches: [named, selected],
  observe({ owned, watched }) {
    const read = [...owned(configMapKind), ...watched(named), ...watched(selected)].map(summary);
    if (read.some((text) => text.endsWith('poison'))) throw new Error('planted');
    return { type: 'read', read };
  },
  status: ({ context }) => ({ read: context.read }),
});

async function startScenario(names = ['a', 'b']) {
  const world = new KernelWorld();
  const hosts = [
    await world.host('h1', { definitions: [Reader] }),
    await world.host('h2', { definitions: [Reader] }),
  ];
  const api = world.client();
  const settle = async <T>(work: Promise<T>) => {
    const result = await world.clock.until(work);
    await world.clock.advance(2_000);
    return result;
  };
  const id = (name: string) => ({ plural: 'readers', namespace: 'default', name });
  const body = { apiVersion: 'spec/v1', kind: 'Reader' };
  await settle(Promise.all(names.map((name) => api.raw.ask('create', id(name), { body }))));
  const messages: string[] = [];
  world.network
    .bus('tap')
    .subscribe('troupe.spec.mail.*.readers.>', ({ subject }) => messages.push(subject.split('.').at(-1)!));
  const reader = async (name: string): Promise<any> =>
    (await world.clock.until(api.raw.ask('get', id(name)))).value;
  const put = (metadata: any, value: string) =>
    api.apply({ apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { value } });
  return { world, hosts, api, settle, messages, reader, put };
}

test.each([
  ['owns', (owner: any) => ({ name: 'x', ownerReferences: [controlledBy(owner)] })],
  ['names', () => ({ name: 'for-a' })],
  ['selects', () => ({ name: 'x', labels: { reader: 'a' } })],
])(
  'reconciles only the actor that %s an object, and only for relevant changes',
  async (_how, metadataFor) => {
    const { api, settle, messages, reader, put } = await startScenario();
    const metadata = metadataFor(await reader('a'));
    await settle(put(metadata, '1'));
    expect((await reader('a')).status.read).toEqual([`${metadata.name}=1`]);
    // The second reconcile follows the actor's own commit, and writes nothing.
    expect(messages.splice(0)).toEqual(['a', 'a']);
    await settle(put({ ...metadata, annotations: { other: 'change' } }, '1'));
    await settle(put({ name: 'for-a', labels: { reader: 'a' }, namespace: 'kube-system' }, '1'));
    expect(messages).toEqual([]);
    await settle(api.delete('cm', metadata.name));
    expect((await reader('a')).status.read).toEqual([]);
  },
);

test('reconciles both actors when an object moves between their selectors', async () => {
  const { settle, reader, put } = await startScenario();
  await settle(put({ name: 'x', labels: { reader: 'a' } }, '1'));
  await settle(put({ name: 'x', labels: { reader: 'b' } }, '1'));
  expect([(await reader('a')).status.read, (await reader('b')).status.read]).toEqual([[], ['x=1']]);
});

test('a burst of changes is coalesced', async () => {
  const { settle, messages, reader, put } = await startScenario();
  await settle(
    Promise.all(Array.from({ length: 200 }, (_, n) => put({ name: `x${n}`, labels: { reader: 'a' } }, '1'))),
  );
  expect((await reader('a')).status.read).toHaveLength(200);
  expect(messages.length).toBeLessThan(20);
});

test('changes made while the owning host is down reach the actors after the takeover', async () => {
  const names = [...'abcdefghijkl'];
  const { hosts, settle, reader, put } = await startScenario(names);
  hosts[0]!.crash();
  await settle(Promise.all(names.map((name) => put({ name: `for-${name}` }, '1'))));
  for (const name of names) expect((await reader(name)).status.read).toEqual([`for-${name}=1`]);
});

test('quarantines only the actor whose observe throws, and stops reconciling it', async () => {
  const { world, settle, messages, reader, put } = await startScenario();
  await settle(Promise.all([put({ name: 'for-a' }, 'poison'), put({ name: 'for-b' }, '1')]));
  expect((await reader('a')).status.conditions).toMatchObject([
    { type: 'Quarantined', message: 'actor.reconcile: planted' },
  ]);
  expect((await reader('b')).status).toEqual({ read: ['for-b=1'] });
  messages.length = 0;
  await world.clock.advance(60_000);
  expect(messages).toEqual([]);
});
