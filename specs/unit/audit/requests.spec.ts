// The audit events of both APIs, on a cluster in memory: each request once, with its user, and without secrets.
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { WebSocket } from 'ws';
import { type Endpoint, endpointIn } from '../../../bench/versus/api.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { type AuditEvent, type AuditPolicy, type Cluster, startCluster } from '../../../index.ts';
import { encode, HEADER } from '../../../messaging/envelope.ts';
import { asUserSubject, userInbox } from '../../../messaging/user-subjects.ts';
import { add, Ledger } from '../../support/ledger.ts';
import { grantOf, rule } from '../../support/rbac.ts';
import { until } from '../../support/real-cluster.ts';
import { EXEC_PROGRAMS } from '../../support/simulated-programs.ts';

const IN = '/api/v1/namespaces/default';
const VALUE = 'hunter2-value';
const BASE64 = btoa(VALUE);
const policy: AuditPolicy = {
  apiVersion: 'audit.k8s.io/v1',
  kind: 'Policy',
  omitStages: ['RequestReceived'],
  rules: [{ level: 'RequestResponse' }],
};
const core = (kind: string, name: string, rest: object = {}): any => ({
  apiVersion: 'v1',
  kind,
  metadata: { name },
  ...rest,
});

const events: AuditEvent[] = [];
let cluster: Cluster;
let endpoint: Endpoint;
let credentials: UserCredentials;
let ann: { id: string; token: string };
let marks = 0;

beforeAll(async () => {
  const run = {
    log: ['one'],
    exec: () => ({ exitCode: 0, program: EXEC_PROGRAMS.cat }),
    ports: { 80: EXEC_PROGRAMS.cat },
  };
  cluster = await startCluster({
    api: true,
    hosts: 2,
    definitions: [Ledger],
    images: { web: { run } },
    audit: { policy, onEvent: (event) => events.push(event) },
  });
  endpoint = endpointIn(cluster.kubeconfigPath);
  credentials = new UserCredentials({
    world: cluster.hosts[0]!.kernel.world,
    context: { cluster: 'dev', server: '' },
  });
  ann = await issue('ann');
  await cluster.apply(grantOf('ann', [rule('get create watch', 'configmaps pods pods/exec')]));
  await cluster.create(core('Pod', 'web', { spec: { containers: [{ name: 'main', image: 'web' }] } }));
  await cluster.pod('web').until(({ status }) => status?.phase === 'Running');
});
afterAll(() => cluster?.close());

async function issue(username: string) {
  const { credential, secret } = await credentials.issue({ username, groups: [], ttlMs: 3_600_000 });
  return { id: credential.id, token: secret, credential };
}

function open(line: string, body?: unknown, headers: Record<string, string> = {}) {
  const [method, path] = line.split(' ');
  const text = typeof body === 'string' ? body : (JSON.stringify(body) ?? '');
  const all = { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text), ...headers };
  const tls = headers.authorization ? { ca: endpoint.ca, port: endpoint.port } : endpoint;
  return request({ ...tls, host: '127.0.0.1', method, path, headers: all, agent: false }).end(text);
}

async function https(...args: Parameters<typeof open>) {
  const [response] = (await once(open(...args), 'response')) as [IncomingMessage];
  return { response, text: (await response.setEncoding('utf8').toArray()).join('') };
}

const subjectOf = (verb: string, plural: string, name: string) =>
  `troupe.dev.api.${verb}.${plural}.default.${name}`;

/** Resolves at the first reply. */
function publish(subject: string, inbox: string, body: unknown, headers = {}): Promise<void> {
  const { bus } = cluster.raw.requester;
  return new Promise((resolve) => {
    const reply = `${inbox}.${marks++}`;
    const subscription = bus.subscribe(reply, () => resolve(subscription.unsubscribe()));
    bus.publish(subject, typeof body === 'string' ? Buffer.from(body) : encode(body), headers, reply);
  });
}
const asUser = (id: string, subject: string, body?: unknown, headers = {}) =>
  publish(asUserSubject(subject, id), userInbox(id), body, headers);
const asAdmin = (subject: string, body?: unknown, headers = {}) =>
  publish(subject, '_INBOX.spec', body, headers);

/** The events of `work`, except those of the simulated node. Waits for at least `count`. */
async function eventsOf(work: () => Promise<unknown>, count = 0): Promise<AuditEvent[]> {
  const from = events.length;
  const found = () =>
    events
      .slice(from)
      .filter(({ user, objectRef }) => user.username !== 'system:node:n1' && objectRef?.name !== 'mark');
  await work();
  await until('the events are written', () => found().length >= count || undefined);
  await asAdmin(subjectOf('get', 'configmaps', 'mark'));
  await until('the log is current', () =>
    events.slice(from).find(({ objectRef }) => objectRef?.name === 'mark'),
  );
  return found();
}

const lines = (found: readonly AuditEvent[]) =>
  found.map(
    ({ stage, user, verb, requestURI, responseStatus }) =>
      `${stage} ${user.username} ${verb} ${requestURI} ${responseStatus?.code}`,
  );

describe('the HTTPS API', () => {
  test('records a request once, although it becomes several NATS requests', async () => {
    let id: unknown;
    const found = await eventsOf(async () => {
      id = (
        await https(`POST ${IN}/configmaps`, core('ConfigMap', 'a'), { authorization: `Bearer ${ann.token}` })
      ).response.headers['audit-id'];
      await https(`DELETE ${IN}/configmaps?fieldSelector=metadata.name=a`);
    }, 2);
    expect(lines(found)).toEqual([
      `ResponseComplete ann create ${IN}/configmaps 201`,
      `ResponseComplete admin deletecollection ${IN}/configmaps?fieldSelector=metadata.name=a 200`,
    ]);
    expect(found[0]).toMatchObject({
      auditID: id,
      sourceIPs: ['127.0.0.1'],
      objectRef: { name: 'a' },
      responseObject: { kind: 'ConfigMap' },
    });
  });

  test('names the user of a refused token, and keeps the decision from the client', async () => {
    let text = '';
    const found = await eventsOf(async () => {
      ({ text } = await https(`GET ${IN}/secrets/x`, undefined, { authorization: `Bearer ${ann.token}` }));
      await https(`GET ${IN}/secrets/x`, undefined, { authorization: 'Bearer wrong' });
      await https('GET /api/v1/%zz', undefined, { 'impersonate-group': 'x' });
    }, 3);
    expect(lines(found)).toEqual([
      `ResponseComplete ann get ${IN}/secrets/x 403`,
      `ResponseStarted undefined get ${IN}/secrets/x 401`,
      'ResponseComplete admin get /api/v1/%zz 400',
    ]);
    expect(Object.keys(JSON.parse(text).details)).not.toContain('access');
  });

  test('records the outcome of a write whose client has disconnected', async () => {
    const found = await eventsOf(async () => {
      const sent = open(`POST ${IN}/configmaps`, core('ConfigMap', 'gone')).on('error', () => {});
      const subscription = cluster.raw.requester.bus.subscribe('troupe.dev.api.create.configmaps.>', () =>
        sent.destroy(),
      );
      await once(sent, 'close').catch(() => {});
      subscription.unsubscribe();
    }, 1);
    expect(lines(found)).toEqual([`ResponseComplete admin create ${IN}/configmaps 201`]);
  });

  test.each([
    ['exec?command=cat&stdin=true&stdout=true', 'v5.channel.k8s.io', 'create'],
    ['log', 'binary.k8s.io', 'get'],
  ])('records the start and the end of %s over a WebSocket', async (path, protocol, verb) => {
    const found = await eventsOf(async () => {
      const { port, ...tls } = endpoint;
      const socket = new WebSocket(`wss://127.0.0.1:${port}${IN}/pods/web/${path}`, [protocol], tls);
      await once(socket, 'open');
      socket.close();
    }, 2);
    expect(lines(found)).toEqual(
      ['Started', 'Complete'].map((stage) => `Response${stage} admin ${verb} ${IN}/pods/web/${path} 101`),
    );
  });

  test('records a watch over a WebSocket with the user of its token, and without the token', async () => {
    const encoded = Buffer.from(ann.token).toString('base64url');
    const found = await eventsOf(async () => {
      const protocols = ['any', `base64url.bearer.authorization.k8s.io.${encoded}`];
      const url = `wss://127.0.0.1:${endpoint.port}${IN}/pods?watch=1`;
      const socket = new WebSocket(url, protocols, { ca: endpoint.ca });
      await once(socket, 'open');
      socket.close();
    }, 2);
    expect(lines(found)).toEqual(
      ['Started', 'Complete'].map((stage) => `Response${stage} ann watch ${IN}/pods?watch=1 101`),
    );
    for (const secret of [encoded, ann.token]) expect(JSON.stringify(found)).not.toContain(secret);
  });

  test('records a port-forward while it is still open', async () => {
    const headers = {
      connection: 'Upgrade',
      upgrade: 'SPDY/3.1',
      'x-stream-protocol-version': 'portforward.k8s.io',
    };
    const upgraded = once(open(`POST ${IN}/pods/web/portforward`, undefined, headers), 'upgrade');
    expect(lines(await eventsOf(() => upgraded, 1))).toEqual([
      `ResponseStarted admin create ${IN}/pods/web/portforward 101`,
    ]);
    expect((await eventsOf(async () => (await upgraded)[1].destroy(), 1))[0]!.stage).toBe('ResponseComplete');
  });
});

describe('the NATS API', () => {
  test('records the requests of an administrator and a limited user as their Kubernetes equivalents', async () => {
    const found = await eventsOf(async () => {
      await asUser(
        ann.id,
        subjectOf('create', 'configmaps', '_'),
        'apiVersion: v1\nkind: ConfigMap\nmetadata: { name: b }',
      );
      await asUser(ann.id, subjectOf('delete', 'configmaps', 'b'));
      await asAdmin(subjectOf('replace', 'configmaps', 'b'), core('ConfigMap', 'b'), {
        [HEADER.options]: '{"dryRun":true}',
      });
      await asAdmin(subjectOf('list', 'deployments', '_'), { labelSelector: 'a=b' });
      await asAdmin(subjectOf('get', 'widgets', 'w'));
    });
    expect(lines(found)).toEqual([
      `ResponseComplete ann create ${IN}/configmaps 201`,
      `ResponseComplete ann delete ${IN}/configmaps/b 403`,
      `ResponseComplete admin update ${IN}/configmaps/b?dryRun=All 200`,
      'ResponseComplete admin list /apis/apps/v1/namespaces/default/deployments?labelSelector=a%3Db 200',
      `ResponseComplete admin get ${IN}/widgets/w 405`,
    ]);
    expect(found[0]).toMatchObject({
      objectRef: { resource: 'configmaps', name: 'b' },
      requestObject: { metadata: { name: 'b' } },
      annotations: {
        'authorization.k8s.io/reason': 'RBAC: allowed by ClusterRoleBinding "ann" of ClusterRole "ann"',
      },
    });
    expect(found[1]!.annotations).toMatchObject({ 'authorization.k8s.io/decision': 'forbid' });
  });

  test('300 concurrent requests on two hosts give 300 events', async () => {
    const names = Array.from({ length: 300 }, (_, index) => `c${index}`);
    const found = await eventsOf(() =>
      Promise.all(names.map((name) => asUser(ann.id, subjectOf('get', 'configmaps', name)))),
    );
    expect(found.map(({ objectRef }) => objectRef!.name).sort()).toEqual(names.sort());
  });

  test("every event for a user's actor is recorded, because no host offers the direct route", async () => {
    const ledger = cluster.actor(Ledger, 'main');
    const found = await eventsOf(async () => {
      for (const item of [1, 2, 3]) await ledger.send(add(item));
    });
    const sent = found.filter(({ objectRef }) => objectRef?.name === 'main');
    expect([...new Set(sent.map(({ requestObject }) => (requestObject as any).item))]).toEqual([1, 2, 3]);
  });

  test('a limited user or a node cannot hide or change its identity with headers', async () => {
    const headers = { [HEADER.from]: 'gateway', [HEADER.user]: '{"username":"bob","groups":[]}' };
    const found = await eventsOf(async () => {
      await asUser(ann.id, subjectOf('get', 'pods', 'web'), undefined, headers);
      await asAdmin('troupe.dev.from.n2.api.get.secrets.default.x', undefined, headers);
      await asAdmin(subjectOf('get', 'pods', 'web'), undefined, { ...headers, [HEADER.from]: 'client' });
    });
    expect(found.map(({ user, impersonatedUser }) => [user.username, impersonatedUser?.username])).toEqual([
      ['ann', undefined],
      ['system:node:n2', undefined],
      ['admin', 'bob'],
    ]);
    expect(found[1]!.responseStatus!.code).toBe(403);
  });

  test('records a write without a reply subject, and a revoked credential by its user', async () => {
    const eve = await issue('eve');
    await credentials.revoke(eve.credential);
    await until(
      'both hosts refuse the credential',
      () => new Set(cluster.hosts.map(({ kernel }) => kernel.view.revision)).size === 1 || undefined,
    );
    const found = await eventsOf(async () => {
      await asUser(eve.id, subjectOf('get', 'pods', 'web'));
      cluster.raw.requester.bus.publish(
        asUserSubject(subjectOf('create', 'configmaps', '_'), ann.id),
        encode(core('ConfigMap', 'quiet')),
      );
    }, 2);
    expect(lines(found)).toEqual([
      `ResponseStarted eve get ${IN}/pods/web 401`,
      `ResponseComplete ann create ${IN}/configmaps 201`,
    ]);
    expect(found[1]!.objectRef!.name).toBe('quiet');
  });

  test('records exec with its command, port-forward, and a watch from its start to its end', async () => {
    const found = await eventsOf(async () => {
      const stop = new AbortController();
      await cluster.exec('web', ['sh', '-c', 'id -u'], { container: 'main', signal: stop.signal });
      await cluster.portForward('web', 80, { signal: stop.signal });
      stop.abort();
      await asUser(ann.id, subjectOf('portforward', 'pods', 'web'), { port: 80 });
      const { bus } = cluster.raw.requester;
      for await (const _ of bus.stream(subjectOf('watch', 'pods', '_'), new Uint8Array(), { idleMs: 0 }))
        break;
    }, 8);
    const started = lines(found.filter(({ stage }) => stage === 'ResponseStarted'));
    expect(started).toEqual([
      expect.stringMatching(
        /admin create \S+\/pods\/web\/exec\?.*command=sh&command=-c&command=id\+-u.* 101$/,
      ),
      `ResponseStarted admin create ${IN}/pods/web/portforward?port=80 101`,
      `ResponseStarted ann create ${IN}/pods/web/portforward?port=80 403`,
      `ResponseStarted admin watch ${IN}/pods?watch=true 200`,
    ]);
    expect(found).toHaveLength(8);
  });
});

test('no event has a Secret value or a token, although the policy asks for all bodies', async () => {
  const secret = core('Secret', 's', { data: { key: BASE64 }, stringData: { other: VALUE } });
  const annotated = (kind: string, name: string) => ({
    ...core(kind, name),
    metadata: { name, annotations: { applied: JSON.stringify(secret) } },
  });
  const typed = (type: string) => ({ 'content-type': `application/${type}` });
  const bearer = { authorization: `Bearer ${ann.token}` };
  let jwt = '';
  const found = await eventsOf(async () => {
    await https(`POST ${IN}/secrets`, { ...secret, ...annotated('Secret', 's') });
    for (const path of ['/s', '', '?watch=1&timeoutSeconds=1', `?fieldSelector=data.key=${BASE64}`])
      await https(`GET ${IN}/secrets${path}`);
    await https(
      `PATCH ${IN}/secrets/s`,
      [{ op: 'test', path: '/data/key', value: VALUE }],
      typed('json-patch+json'),
    );
    await https(
      `PATCH ${IN}/secrets/s`,
      { type: VALUE, metadata: { labels: { a: `${VALUE}!` } } },
      typed('merge-patch+json'),
    );
    await https(`PATCH ${IN}/secrets/s?fieldManager=a`, `stringData: [${VALUE}`, typed('apply-patch+yaml'));
    await https(`POST ${IN}/configmaps`, secret);
    await https(`POST ${IN}/configmaps`, {
      ...annotated('ConfigMap', 'copy'),
      data: { yaml: `kind: Secret\nstringData:\n  a: ${VALUE}`, t: ann.token },
    });
    await https(`POST ${IN}/pods`, core('Pod', 'p', { spec: { containers: secret } }));
    jwt = JSON.parse((await https(`POST ${IN}/serviceaccounts/default/token`, { spec: {} })).text).status
      .token;
    await https('POST /apis/authentication.k8s.io/v1/tokenreviews', { spec: { token: VALUE } });
    await https(`GET ${IN}/pods/${jwt}?access_token=${VALUE}&labelSelector=a=${ann.token}`, undefined, {
      ...bearer,
      'user-agent': jwt,
    });
    await https(`GET ${IN}/pods/missing/proxy/?limit=${VALUE}`);
    for (const verb of ['get', 'history', 'inspect']) await asAdmin(subjectOf(verb, 'secrets', 's'));
    await asAdmin(subjectOf('patch', 'secret', 's'), { stringData: { a: VALUE } });
    await asUser(ann.id, subjectOf('apply', 'secrets', 's'), secret);
    await asAdmin(subjectOf('token', 'serviceaccounts', 'default'), { spec: {} });
    await asAdmin(subjectOf('delete', 'secrets', 's'));
  }, 24);
  const text = JSON.stringify(found);
  for (const hidden of [
    VALUE,
    BASE64.replace(/=+$/, ''),
    ann.token.slice(-32),
    jwt.slice(-32),
    jwt.slice(0, 16),
  ])
    expect(text).not.toContain(hidden);
  expect(found.find(({ objectRef }) => objectRef?.name === 'copy')!.responseObject).toMatchObject({
    data: { yaml: '[redacted]', t: '[redacted]' },
  });
});

test('a body that is too large is left out', async () => {
  const [event] = await eventsOf(
    () => https(`POST ${IN}/configmaps`, core('ConfigMap', 'big', { data: { a: 'x'.repeat(300_000) } })),
    1,
  );
  expect(event).toMatchObject({
    objectRef: { name: 'big' },
    annotations: { 'audit.k8s.io/truncated': 'true' },
  });
  expect(JSON.stringify(event).length).toBeLessThan(2_000);
});

test('the documentation lists the metrics of the audit log', async () => {
  const namesIn = (text: string) => [...new Set(text.match(/troupe_audit_\w+/g))].sort();
  expect(namesIn(await cluster.metrics('h1'))).toEqual(
    namesIn(readFileSync('docs/operations/audit.md', 'utf8')),
  );
});
