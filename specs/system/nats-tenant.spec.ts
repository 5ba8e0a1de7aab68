// Troupe on NATS servers that it does not own: other streams, domains, imports, account limits and permissions.

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect as dial, type NatsConnection } from '@nats-io/transport-node';
import * as t from 'io-ts';
import { createMachine } from 'xstate';
import { streamChecks } from '../../cli/doctor/stream-checks.ts';
import { saveContext } from '../../daemon/context.ts';
import { runHost } from '../../daemon/host-process.ts';
import {
  connect,
  connectNats,
  defineKind,
  hostKinds,
  silentTrace,
  startCluster,
  systemClock,
  systemRandom,
} from '../../index.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import type { NatsSettings } from '../../messaging/nats/settings.ts';
import type { StreamInfo } from '../../messaging/nats/stream-api.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { clock } from '../conformance/worlds.ts';
import { waitLimit } from '../support/load.ts';
import { expectPodRuns, JETSTREAM, userNats } from '../support/user-nats.ts';

const MIB = 1_048_576;
const APP = { user: 'app', pass: 'spec' };

async function open(servers: string, settings: NatsSettings = {}) {
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const world = await connectNats({ servers, name: 'spec', ...settings, ...ports });
  return { ...world, [Symbol.asyncDispose]: world.close };
}

async function api(tool: NatsConnection, verb: string, body: object = {}): Promise<StreamInfo> {
  const answer = (
    await tool.request(`$JS.API.${verb}`, encode(body), { timeout: 10_000 })
  ).json<StreamInfo>();
  expect(answer).not.toHaveProperty('error');
  return answer;
}

describe("another stream that captures the cluster's subjects", () => {
  test.each([
    ['acknowledges', {}],
    ['rejects', { max_msgs: 1, discard: 'new' }],
  ])('does not break the cluster when it %s messages', async (_, limits) => {
    await using server = await userNats('jetstream { store_dir: store, domain: hub }');
    await using tool = await dial({ servers: server.url });
    await api(tool, 'STREAM.CREATE.AUDIT', { name: 'AUDIT', subjects: ['troupe.dev.>'], ...limits });
    await using cluster = await startCluster({ nats: { servers: server.url }, hosts: 2 });
    const invalid = '{ apiVersion: v1, kind: Pod, metadata: { name: bad }, spec: { containers: [] } }';
    await expect(cluster.apply(invalid)).rejects.toMatchObject({ code: 'INVALID' });
    await expectPodRuns(cluster);
    await cluster.pod('web').delete();
    await cluster.pod('web').untilGone(waitLimit(30_000));
    expect((await api(tool, 'STREAM.INFO.AUDIT')).state.messages).toBeGreaterThan(0);
  });

  test('still returns replies that resemble a stream acknowledgement, and the real one of a stream publish', async () => {
    await using server = await userNats(JETSTREAM);
    await using tool = await dial({ servers: server.url });
    await using world = await open(server.url);
    tool.subscribe('troupe.dev.storage.>', { callback: (_, message) => void message.respond(message.data) });
    await api(tool, 'STREAM.CREATE.AUDIT', { name: 'AUDIT', subjects: ['troupe.dev.>'] });
    const timeoutMs = 10_000;
    for (const body of [{}, { error: { code: 1 } }, { stream: 'a' }, { stream: 'a', seq: 1, path: '/' }]) {
      const reply = await world.bus.request('troupe.dev.storage.own.create', encode(body), { timeoutMs });
      expect(decode(reply.data)).toEqual(body);
    }
    const ack = await world.bus.request('troupe.dev.fact.a', encode({}), {
      timeoutMs,
      headers: { 'Nats-Msg-Id': 'a' },
    });
    expect(decode(ack.data)).toEqual({ stream: 'AUDIT', seq: 5 });
  });

  test.each([
    ['troupe.dev.>', 'warning'],
    ['troupe.*.api.*.secrets.>', 'warning'],
    ['troupe.dev.fact.>', 'ok'],
    ['troupe.other.>', 'ok'],
  ])('doctor rates %s as %s', async (subject, verdict) => {
    await using server = await userNats(JETSTREAM);
    await using tool = await dial({ servers: server.url });
    await using world = await open(server.url);
    await api(tool, 'STREAM.CREATE.AUDIT', { name: 'AUDIT', subjects: [subject] });
    const found = expect.stringMatching(verdict === 'ok' ? /^none/ : /"AUDIT".*Secrets/);
    expect(await streamChecks(world.bus, 'dev')).toMatchObject([{ verdict, found }]);
  });
});

test('a process on a leaf node neither creates nor uses a second store for a running cluster', async () => {
  await using hub = await userNats(
    'jetstream { store_dir: store, domain: hub }\nleafnodes { host: "127.0.0.1", port: -1 }',
  );
  const remote = await hub.logged(/leafnode connections on (\S+)\n/);
  await using leaf = await userNats(
    `jetstream { store_dir: store, domain: edge }\nleafnodes { remotes: [{ url: "nats://${remote}" }] }`,
  );
  const Lamp = defineKind({
    group: 'example.dev',
    version: 'v1',
    kind: 'Lamp',
    spec: t.type({}),
    machine: createMachine({}),
  });
  const atEdge = { servers: leaf.url, cluster: 'used', definitions: [Lamp] };
  const expectRefusals = async (cluster: string, message: RegExp) => {
    const refusal = { code: 'SETUP', message: expect.stringMatching(message) };
    await expect(hostKinds({ ...atEdge, cluster })).rejects.toMatchObject(refusal);
    await expect(startCluster({ nats: { servers: leaf.url }, cluster })).rejects.toMatchObject(refusal);
    const contextFile = join(leaf.directory, 'context.json');
    await saveContext(contextFile, { cluster, server: leaf.url });
    const host = { name: 'edge', contextFile, clock, trace: silentTrace, signal: AbortSignal.abort() };
    await expect(runHost(host)).rejects.toMatchObject(refusal);
  };
  await using _fresh = await startCluster({ nats: { servers: hub.url }, cluster: 'fresh', nodes: 0 });
  await expectRefusals('fresh', /has no bucket "troupe_fresh".*--js-domain/);
  await using atLeaf = await dial({ servers: leaf.url });
  expect(await api(atLeaf, 'STREAM.NAMES')).toMatchObject({ total: 0 });

  await (await startCluster({ nats: { servers: leaf.url }, cluster: 'used', nodes: 0 })).close();
  await using used = await startCluster({ nats: { servers: hub.url }, cluster: 'used', nodes: 0 });
  await expectRefusals('used', /is not the one that its hosts use.*--js-domain/);
  await using service = await hostKinds({ ...atEdge, jsDomain: 'hub' });
  await service.actor(Lamp, 'desk').apply({});
  expect(await used.actor(Lamp, 'desk').get()).toMatchObject({ metadata: { name: 'desk' } });
});

test('a service that starts while its cluster is down waits for it', async () => {
  await using server = await userNats(JETSTREAM);
  const start = () => startCluster({ nats: { servers: server.url }, nodes: 0, limits: { shards: 4 } });
  await (await start()).close();
  const Lamp = defineKind({ kind: 'Lamp', machine: createMachine({}) });
  let onWaiting = () => {};
  const warn = (_: object, message: string) => message === 'still waiting for the cluster' && onWaiting();
  const logger = { debug() {}, info() {}, warn, error() {} };
  const starting = hostKinds({ servers: server.url, definitions: [Lamp], logger });
  await Promise.race([starting, new Promise<void>((resolve) => (onWaiting = resolve))]);
  await using _cluster = await start();
  await using service = await starting;
  await service.actor(Lamp, 'desk').apply({});
  expect(await service.actor(Lamp, 'desk').get()).toMatchObject({ metadata: { name: 'desk' } });
}, 60_000);

test('a cluster on a leaf node stores its objects in the domain of the hub', async () => {
  await using hub = await userNats(
    'jetstream { store_dir: store, domain: hub }\nleafnodes { host: "127.0.0.1", port: -1 }',
  );
  const remote = await hub.logged(/leafnode connections on (\S+)\n/);
  await using leaf = await userNats(
    `jetstream { store_dir: store, domain: edge }\nleafnodes { remotes: [{ url: "nats://${remote}" }] }`,
  );
  await using cluster = await startCluster({ nats: { servers: leaf.url, jsDomain: 'hub' } });
  await expectPodRuns(cluster);
  await using atHub = await open(hub.url);
  expect(await (await atHub.store.bucket('troupe_dev')).get('pods.default.web')).toMatchObject({
    operation: 'put',
  });
  await using atLeaf = await dial({ servers: leaf.url });
  expect(await api(atLeaf, 'STREAM.NAMES')).toMatchObject({ total: 0 });
});

test('buckets in a limited account of a clustered hub get three replicas through a leaf node', async () => {
  const ports = [await freePort('127.0.0.1'), await freePort('127.0.0.1'), await freePort('127.0.0.1')];
  const routes = JSON.stringify(ports.map((port) => `nats://127.0.0.1:${port}`));
  const member = (index: number) =>
    userNats(`server_name: s${index}
jetstream { store_dir: store, domain: hub }
cluster { name: hub, listen: "127.0.0.1:${ports[index]}", routes: ${routes} }
leafnodes { host: "127.0.0.1", port: -1 }
accounts { APP { jetstream { max_mem: 0, max_file: 600MB, max_bytes_required: true }, users: [{ user: app, password: spec }] } }`);
  await using first = await member(0);
  await using _second = await member(1);
  await using _third = await member(2);
  await first.logged(/metadata leader/);
  const remote = await first.logged(/leafnode connections on (\S+)\n/);
  await using leaf = await userNats(`leafnodes { remotes: [{ url: "nats://app:spec@${remote}" }] }`);
  await using cluster = await startCluster({ nats: { servers: leaf.url, jsDomain: 'hub' } });
  await expectPodRuns(cluster);
  await using tool = await dial({ servers: first.url, ...APP });
  const { config } = await api(tool, 'STREAM.INFO.KV_troupe_dev_leases');
  expect(config).toMatchObject({ num_replicas: 3, storage: 'file' });
});

test('a cluster uses the JetStream API of another account through a prefix', async () => {
  await using server = await userNats(`${JETSTREAM}
accounts {
  STORE { jetstream: enabled, exports: [{ service: "$JS.API.>", response_type: stream }, { service: "$KV.>" }] }
  APP { users: [{ user: app, password: spec }], imports: [
    { service: { account: STORE, subject: "$JS.API.>" }, to: "shared.>" }
    { service: { account: STORE, subject: "$KV.>" }, to: "shared.$KV.>" }
  ] }
}`);
  await using cluster = await startCluster({ nats: { servers: server.url, ...APP, jsApiPrefix: 'shared' } });
  await expectPodRuns(cluster);
});

test.each([
  ['max_mem: 64MB, max_file: 128MB, max_bytes_required: true', 64 * MIB, 'memory'],
  ['max_mem: 0, max_file: 128MB', -1, 'file'],
  ['max_mem: 0, max_file: 128MB, max_bytes_required: true, disk_max_stream_bytes: 10MB', 10 * MIB, 'file'],
])('a cluster starts and restarts in an account with %s', async (limits, maxBytes, leaseStorage) => {
  await using server = await userNats(`${JETSTREAM}
accounts { APP { jetstream { ${limits} }, users: [{ user: app, password: spec }] } }`);
  const nats = { servers: server.url, ...APP };
  for (const name of ['first', 'second']) {
    await using cluster = await startCluster({ nats });
    await expectPodRuns(cluster, name);
  }
  await using tool = await dial(nats);
  expect((await api(tool, 'STREAM.INFO.KV_troupe_dev')).config.max_bytes).toBe(maxBytes);
  expect((await api(tool, 'STREAM.INFO.KV_troupe_dev_leases')).config.storage).toBe(leaseStorage);
});

describe('permissions', () => {
  const denying = (operation: string, subject: string) =>
    userNats(`${JETSTREAM}
authorization { users: [{ user: app, password: spec, permissions: { ${operation}: { deny: ["${subject}"] } } }] }`);

  test('the permissions in the guide are sufficient', async () => {
    const guide = readFileSync(join(import.meta.dirname, '../../docs/guides/shared-nats.md'), 'utf8');
    await using server = await userNats(`${JETSTREAM}\n${/^authorization \{.*?^\}/ms.exec(guide)![0]}`);
    const violations: string[] = [];
    const log = (fields: object) =>
      violations.push(...(JSON.stringify(fields).match(/Permissions Violation.*/) ?? []));
    const logger = { debug: log, info: log, warn: log, error: log };
    const as = (user: string) => ({
      servers: server.url,
      user,
      pass: 'CHANGE-ME',
      inboxPrefix: `_TROUPE.${user}`,
    });
    {
      await using _cluster = await startCluster({ nats: as('cluster'), logger });
      await using client = await connect({ ...as('client'), logger });
      await expectPodRuns(client);
      for await (const _chunk of client.logs('web')) break;
    }
    expect(violations).toEqual([]);
  });

  test.each([
    ['subscribe', '_INBOX.'],
    ['subscribe', 'troupe.dev.'],
    ['publish', '$JS.API.STREAM.CREATE.'],
    ['publish', '$JS.API.CONSUMER.CREATE.'],
    ['publish', '$JS.API.CONSUMER.MSG.NEXT.'],
    ['publish', '$JS.API.CONSUMER.CREATE.KV_troupe_dev_leases.'],
    ['publish', '$KV.troupe_dev.'],
  ])(
    'a cluster that may not %s to %s> fails with an error that names the subject',
    async (operation, prefix) => {
      await using server = await denying(operation, `${prefix}>`);
      await expect(startCluster({ nats: { servers: server.url, ...APP } })).rejects.toMatchObject({
        code: 'FORBIDDEN',
        message: expect.stringContaining(prefix),
      });
    },
  );

  test('a denied streaming request fails with an error that names the subject', async () => {
    await using server = await denying('publish', 'troupe.dev.api.watch.>');
    await using world = await open(server.url, APP);
    const replies = world.bus.stream('troupe.dev.api.watch.pods._._', encode({}), { idleMs: 0 });
    await expect(replies[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 'FORBIDDEN',
      message: 'troupe.dev.api.watch.pods._._: this NATS user has no permission to publish to the subject',
    });
  });
});
