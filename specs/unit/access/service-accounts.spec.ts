// ServiceAccounts in a cluster that serves the Kubernetes API: defaults, admission, tokens and token volumes.
import { decodeJwt, generateKeyPair, SignJWT, UnsecuredJWT } from 'jose';
import { TOKEN_PATH } from '../../../actors/access/service-account/automount.ts';
import {
  ISSUER,
  issuerKeys,
  verifyServiceAccountToken,
} from '../../../actors/access/service-account/tokens.ts';
import { type Agent, type AgentOptions, startAgent } from '../../../actors/node/agent/agent.ts';
import { AgentClient } from '../../../actors/node/agent/api/agent-client.ts';
import { AGENT_LIMITS } from '../../../actors/node/agent/limits.ts';
import type { Mount } from '../../../actors/node/ports/runtime.ts';
import { updatePlainRecord } from '../../../actors/runtime/index.ts';
import { tokenKeyRotator } from '../../../daemon/rotation/token-key-rotation.ts';
import type { MemoryVolumes } from '../../../drivers/volumes/memory.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { simulatedDrivers } from '../../../library/simulated-node.ts';
import { ManualClock } from '../../../messaging/memory/manual-clock.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import type { TokenRequest } from '../../../schemas/service-account.ts';
import { until } from '../../support/real-cluster.ts';
import { suspend } from '../../support/suspend.ts';

const manualClock = new ManualClock();
let cluster: Cluster;
/** A simulated machine whose agent mounts tokens, as a real one does. */
let options: AgentOptions;
let agent: Agent;
/** The mounts of each run of a container, by container name. */
const runs = new Map<string, (readonly Mount[])[]>();
const kernel = () => cluster.hosts[0]!.kernel;

beforeAll(async () => {
  cluster = await startCluster({ clock: manualClock, api: true });
  const { world, limits } = kernel();
  const run = ({ name, mounts = [] }: { name: string; mounts?: readonly Mount[] }) => {
    runs.set(name, [...(runs.get(name) ?? []), mounts]);
    return {};
  };
  const drivers = simulatedDrivers({ world, node: 'real', images: { app: { run } } });
  options = { ...drivers, world, cluster: 'dev', node: 'real', shards: limits.shards, mountsTokens: true };
  agent = await startAgent(options);
  await agent.ready;
});

afterAll(async () => {
  await agent.stop({ leavePods: true });
  await cluster.close();
});

const object = (kind: string, name: string, more = {}) => ({
  apiVersion: 'v1',
  kind,
  metadata: { name },
  ...more,
});
const podOf = (name: string, spec = {}, container = {}) =>
  object('Pod', name, {
    spec: { nodeName: 'real', containers: [{ name, image: 'app', ...container }], ...spec },
  });
const account = (name: string) => ({ plural: 'serviceaccounts', namespace: 'default', name });
const verify = (token: string, audiences?: string[]) => verifyServiceAccountToken(token, audiences, kernel());
const find = (kind: string, name: string) => cluster.get(kind, name).catch(() => undefined);
const file = (name: string, path = `${TOKEN_PATH}/token`) =>
  (options.volumes as MemoryVolumes).read(runs.get(name)!.at(-1)!, path);

async function start(name: string, spec = {}, container = {}): Promise<Pod> {
  await cluster.create(podOf(name, spec, container));
  return cluster.pod(name).until(({ status }) => status?.phase === 'Running');
}

async function tokenFor(name: string, spec = {}): Promise<string> {
  return ((await cluster.raw.ask('token', account(name), { body: { spec } })).value as TokenRequest).status
    .token;
}

test('every namespace has a default account and the certificate authority, and restores them', async () => {
  await cluster.create(object('Namespace', 'team'));
  await cluster.advance('1s');
  const { data } = await cluster.get('configmaps', 'team/kube-root-ca.crt');
  expect(data).toEqual({ 'ca.crt': expect.stringContaining('BEGIN CERTIFICATE') });
  const { metadata } = await cluster.delete('serviceaccounts', 'team/default');
  await cluster.patch('configmaps', 'team/kube-root-ca.crt', { data: { 'ca.crt': 'other' } });
  await cluster.advance('1s');
  expect((await cluster.get('serviceaccounts', 'team/default')).metadata.uid).not.toBe(metadata.uid);
  expect((await cluster.get('configmaps', 'team/kube-root-ca.crt')).data).toEqual(data);
  await cluster.delete('namespaces', 'team');
  await cluster.advance('5s');
  expect(await find('namespaces', 'team')).toBeUndefined();
});

describe('admission', () => {
  test.each([
    [undefined, undefined, 1],
    [false, undefined, 0],
    [false, true, 1],
    [true, false, 0],
  ])('automount %s on the account and %s on the pod gives %d volumes', async (ofAccount, ofPod, count) => {
    const name = `${ofAccount}-${ofPod}`;
    await cluster.create(object('ServiceAccount', name, { automountServiceAccountToken: ofAccount }));
    const { spec } = await start(name, { serviceAccountName: name, automountServiceAccountToken: ofPod });
    expect(spec!.volumes ?? []).toHaveLength(count);
    expect(file(name) !== undefined).toBe(count === 1);
  });

  test("a pod without pull secrets inherits the account's, and an update may omit the admitted fields", async () => {
    await cluster.create(object('ServiceAccount', 'puller', { imagePullSecrets: [{ name: 'shared' }] }));
    const own = await start('own', { serviceAccountName: 'puller', imagePullSecrets: [{ name: 'own' }] });
    expect(own.spec!.imagePullSecrets).toEqual([{ name: 'own' }]);
    const { spec } = await start('puller', { serviceAccountName: 'puller' });
    expect(spec!.imagePullSecrets).toEqual([{ name: 'shared' }]);
    expect((await cluster.replace(podOf('puller', { serviceAccountName: 'puller' }))).spec).toEqual(spec);
    const plain = await start('plain');
    expect(plain.spec!.serviceAccountName).toBe('default');
    expect((await cluster.replace(podOf('plain'))).spec).toEqual(plain.spec);
  });

  test.each([false, true])(
    'a second apply of a pod with volumes changes nothing (server-side: %s)',
    async (serverSide) => {
      const volumes = [
        { name: 'z', emptyDir: {} },
        { name: 'a', emptyDir: {} },
      ];
      const volumeMounts = volumes.map(({ name }) => ({ name, mountPath: `/${name}` }));
      const options = { serverSide, fieldManager: 'spec' };
      const apply = () => cluster.apply(podOf(`twice-${serverSide}`, { volumes }, { volumeMounts }), options);
      await apply();
      expect(await apply()).toMatchObject([{ result: 'unchanged' }]);
    },
  );

  test('patching a stored pod that names no account adds no account or token volume', async () => {
    await start('model', { automountServiceAccountToken: false });
    const record = structuredClone(kernel().view.get('pods.default.model')!.record);
    const { serviceAccountName, serviceAccount, automountServiceAccountToken, ...spec } = record.object.spec!;
    const metadata = { ...record.object.metadata, name: 'stored', uid: kernel().world.random.uuid() };
    const id = { plural: 'pods', namespace: 'default', name: 'stored' };
    await updatePlainRecord(kernel().bucket, id, () => ({
      ...record,
      object: { ...record.object, metadata, spec },
    }));
    expect((await cluster.patch('pods', 'stored', { metadata: { labels: { a: 'b' } } })).spec).toEqual(spec);
  });

  test('a read-only mount above the token path gives a warning instead of a container that cannot start', async () => {
    const volumes = [{ name: 's', secret: { secretName: 's', optional: true } }];
    const [applied] = await cluster.apply(
      podOf('covered', { volumes }, { volumeMounts: [{ name: 's', mountPath: '/run/secrets' }] }),
    );
    expect(applied!.warnings).toEqual([
      'container "covered" gets no API token: it mounts /run/secrets read-only',
    ]);
    expect(applied!.object.spec!.volumes).toHaveLength(1);
  });
});

describe('TokenRequest', () => {
  test('a token is valid for its audiences, and only for the account that it was issued to', async () => {
    const { metadata } = await cluster.create(object('ServiceAccount', 'robot'));
    const token = await tokenFor('robot', { audiences: ['vault'] });
    expect(await verify(token, ['other', 'vault'])).toMatchObject({
      audiences: ['vault'],
      user: {
        username: 'system:serviceaccount:default:robot',
        uid: metadata.uid,
        groups: ['system:serviceaccounts', 'system:serviceaccounts:default', 'system:authenticated'],
      },
    });
    await expect(verify(token)).rejects.toThrow('is invalid for the target audiences');
    await cluster.delete('serviceaccounts', 'robot');
    await cluster.create(object('ServiceAccount', 'robot'));
    await expect(verify(token, ['vault'])).rejects.toThrow('has been invalidated');
  });

  test('a signature is verified once, and its token still expires', async () => {
    const token = await tokenFor('default', { expirationSeconds: 600 });
    const verifications = jest.spyOn(crypto.subtle, 'verify');
    for (let count = 0; count < 10; count += 1) await verify(token);
    expect(verifications).toHaveBeenCalledTimes(1);
    verifications.mockRestore();
    await expect(verify(`${token.slice(0, -8)}AAAAAAAA`)).rejects.toThrow('invalid bearer token');
    const at = (seconds: number) => {
      const { view, bucket, world } = kernel();
      const clock = { now: () => 1_000 * (decodeJwt(token).iat! + seconds) };
      return verifyServiceAccountToken(token, undefined, {
        view,
        bucket,
        world: { ...world, clock } as never,
      });
    };
    await at(659);
    await expect(at(660)).rejects.toThrow('has expired');
    await expect(at(-61)).rejects.toThrow('invalid bearer token');
  });

  test("rejects tokens not signed with the cluster's key, and never serves that key", async () => {
    const claims = decodeJwt(await tokenFor('default'));
    const { privateKey } = await generateKeyPair('ES256');
    const foreign = await new SignJWT(claims).setProtectedHeader({ alg: 'ES256' }).sign(privateKey);
    for (const token of [foreign, new UnsecuredJWT(claims).encode(), '']) {
      await expect(verify(token)).rejects.toMatchObject({ code: 'UNAUTHORIZED' });
    }
    expect(kernel().view.count('signingkeys')).toBe(1);
    for (const verb of ['get', 'list', 'history']) {
      const id = { plural: 'signingkeys', namespace: '', name: 'serviceaccounts' };
      await expect(cluster.raw.ask(verb, id)).rejects.toThrow('resource type');
    }
  });

  test.each([
    ['nobody', {}, 'serviceaccounts "nobody" not found'],
    ['default', { expirationSeconds: 599 }, 'less than 10 minutes'],
    ['default', { audiences: 'one' }, 'audiences'],
    [
      'default',
      { boundObjectRef: { kind: 'Service', name: 'kubernetes' } },
      'must name a Pod, a Secret or a Node',
    ],
    ['default', { boundObjectRef: { kind: 'Node', name: 'n1', uid: 'old' } }, 'does not match the UID'],
  ])('%s with %j is refused', async (name, spec, message) => {
    await expect(tokenFor(name, spec)).rejects.toThrow(message);
  });

  test('a node gets only the tokens that its own pods mount', async () => {
    await cluster.create(object('ServiceAccount', 'powerful'));
    const ref = ({ metadata: { name, uid } }: Pod) => ({ boundObjectRef: { kind: 'Pod', name, uid } });
    const mine = ref(await start('mine'));
    const unmounted = ref(await start('unmounted', { automountServiceAccountToken: false }));
    const requestToken = (node: string, name: string, spec: object) =>
      new AgentClient({ ...options, node, limits: AGENT_LIMITS }).requestToken(account(name), spec);
    expect((await requestToken('real', 'default', mine)).spec.audiences).toEqual([ISSUER]);
    await expect(requestToken('n1', 'default', mine)).rejects.toThrow('no relationship found');
    await expect(requestToken('real', 'powerful', mine)).rejects.toThrow('no relationship found');
    await expect(requestToken('real', 'default', {})).rejects.toThrow('bound to a pod');
    await expect(requestToken('real', 'default', unmounted)).rejects.toThrow('does not mount a token');
    await expect(requestToken('real', 'default', { ...mine, audiences: ['vault'] })).rejects.toThrow(
      'does not mount a token',
    );
  });
});

test('a token Secret is filled in once its account exists, and is deleted with it', async () => {
  const metadata = { name: 'ci', annotations: { 'kubernetes.io/service-account.name': 'ci' } };
  await cluster.create(object('Secret', 'ci', { metadata, type: 'kubernetes.io/service-account-token' }));
  await cluster.create(object('ServiceAccount', 'ci'));
  const data = await until('a token', async () => (await cluster.resource('secrets').get('ci')).data);
  expect(Object.keys(data).sort()).toEqual(['ca.crt', 'namespace', 'token']);
  expect(decodeJwt(atob(data.token!)).exp).toBeUndefined();
  expect((await verify(atob(data.token!))).user.username).toBe('system:serviceaccount:default:ci');
  await cluster.delete('serviceaccounts', 'ci');
  await cluster.advance('5s');
  expect(await find('secrets', 'ci')).toBeUndefined();
});

describe('token volumes', () => {
  const volumes = [
    {
      name: 't',
      projected: {
        sources: [{ serviceAccountToken: { path: 'vault', audience: 'vault', expirationSeconds: 600 } }],
      },
    },
  ];
  const volumeMounts = [{ name: 't', mountPath: '/t' }];

  test('a token is rotated before it expires, and is invalid once its pod is deleted [long]', async () => {
    await start('web', { volumes }, { volumeMounts });
    const [api, first] = [file('web')!, file('web', '/t/vault')!];
    expect(file('web', `${TOKEN_PATH}/namespace`)).toBe('default');
    expect((await verify(api)).user.extra).toMatchObject({
      'authentication.kubernetes.io/pod-name': ['web'],
    });
    await cluster.advance('481s');
    await until('the rotation', () => file('web', '/t/vault') !== first || undefined);
    await cluster.advance('200s');
    await expect(verify(first, ['vault'])).rejects.toThrow('has expired');
    expect((await verify(file('web', '/t/vault')!, ['vault'])).audiences).toEqual(['vault']);
    expect(file('web')).toBe(api);
    await cluster.delete('pods', 'web');
    await cluster.advance('35s');
    await expect(verify(api)).rejects.toThrow('pods "web" was deleted');
  });

  test('a token is rotated soon after a suspend [long]', async () => {
    await start('woken', { volumes }, { volumeMounts });
    const first = file('woken', '/t/vault');
    suspend(manualClock, 8 * 3_600_000);
    await cluster.advance('20s');
    await until('the rotation', () => file('woken', '/t/vault') !== first || undefined);
    expect((await verify(file('woken', '/t/vault')!, ['vault'])).audiences).toEqual(['vault']);
    await cluster.delete('pods', 'woken');
    await cluster.advance('35s');
  });

  test('rotating the key replaces the tokens of pods and Secrets, and the old ones work until it is retired', async () => {
    await start('rotated');
    const metadata = { name: 'rotated', annotations: { 'kubernetes.io/service-account.name': 'default' } };
    await cluster.create({
      ...object('Secret', ''),
      metadata,
      type: 'kubernetes.io/service-account-token',
    } as never);
    await cluster.advance('1s');
    const tokens = async () => [
      file('rotated')!,
      atob(((await cluster.get('secrets', 'rotated')) as any).data.token),
    ];
    const before = await until('the Secret has a token', () => tokens().catch(() => undefined));
    const { signal } = new AbortController();
    const rotator = tokenKeyRotator({ world: kernel().world, cluster: 'dev', signal, log: () => {} });
    expect([await rotator.rotate(), await rotator.rotate()]).toEqual([true, false]);
    expect(await rotator.hasPrevious!()).toBe(true);
    let dependents: string[] | undefined;
    void rotator.dependents().then((found) => (dependents = found));
    await until('the nodes have replied', () => cluster.advance('10ms').then(() => dependents));
    expect(dependents).toContainEqual(expect.stringContaining('pods may not have read their new tokens'));
    const after = await until('both tokens are replaced', async () => {
      await cluster.advance('10ms');
      return (await tokens()).some((token) => before.includes(token)) ? undefined : tokens();
    });
    for (const token of [...before, ...after]) await verify(token);
    expect((await issuerKeys(kernel())).keys.map(({ d }) => d)).toEqual([undefined, undefined]);
    await cluster.advance('2m');
    expect(await rotator.dependents()).toEqual([]);
    expect([await rotator.retire(), await rotator.retire()]).toEqual([true, false]);
    await cluster.advance('10ms');
    for (const token of before) await expect(verify(token)).rejects.toThrow('invalid bearer token');
    for (const token of after) await verify(token);
    expect((await issuerKeys(kernel())).keys).toHaveLength(1);
  });

  test('a pod whose account is missing runs with a warning, and gets a token once an account with automount exists', async () => {
    for (const name of ['shy', 'early']) await start(name, { serviceAccountName: name });
    expect(file('early')).toBeUndefined();
    const { items } = await cluster.list('events', {
      fieldSelector: 'involvedObject.name=early,type=Warning',
    });
    expect(items.map(({ reason }) => reason)).toEqual(['ServiceAccountNotFound']);
    await cluster.create(object('ServiceAccount', 'shy', { automountServiceAccountToken: false }));
    await cluster.create(object('ServiceAccount', 'early'));
    await cluster.advance('30s');
    const { user } = await verify(await until('a token', () => file('early')));
    expect(user.username).toBe('system:serviceaccount:default:early');
    expect(file('shy')).toBeUndefined();
  });

  test('a simulated node requests neither tokens nor the certificate authority', async () => {
    const subjects: string[] = [];
    const tap = kernel().world.bus.subscribe(
      'troupe.dev.from.n1.>',
      ({ subject }) => void subjects.push(subject),
    );
    const { spec } = await start('simulated', { nodeName: 'n1', volumes }, { volumeMounts });
    tap.unsubscribe();
    expect(spec!.volumes).toHaveLength(2);
    expect(subjects).toContainEqual(expect.stringContaining('pods.default.simulated'));
    expect(subjects.filter((subject) => /serviceaccounts|configmaps/.test(subject))).toEqual([]);
  });

  test('a restarted agent restarts a container with its token while no host answers', async () => {
    await start('survivor');
    const token = file('survivor');
    await agent.stop({ leavePods: true });
    cluster.hosts[0]!.crash();
    const container = (await options.runtime.listContainers()).find(({ name }) => name === 'survivor');
    await options.runtime.stopContainer(container!.id, 0);
    agent = await startAgent(options);
    await cluster.advance('60s');
    expect(runs.get('survivor')).toHaveLength(2);
    expect(file('survivor')).toBe(token);
  });
});

test('a request that loses the race to create the key waits until it can read that key', async () => {
  const expected = await issuerKeys(kernel());
  let reads = 0;
  const lagging: any = {
    view: new Map(),
    world: { clock: { monotonic: () => reads, sleep: async () => {} } },
    bucket: {
      get: async (key: string) => (++reads > 3 ? kernel().bucket.get(key) : undefined),
      update: () => Promise.reject(new TroupeError('STALE_REVISION', 'another write is in progress')),
    },
  };
  expect(await issuerKeys(lagging)).toEqual(expected);
});
