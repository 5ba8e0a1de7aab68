// YAML bodies, watches by name and historical reads on real servers: over NATS, in the library and from the CLI.
import { loadSnapshot, takeSnapshot } from '../../daemon/store/snapshot.ts';
import type { Cluster, KubeObject } from '../../index.ts';
import { decode } from '../../messaging/envelope.ts';
import { type HistoryServer, historyServer } from '../support/history.ts';
import { podNamed } from '../support/kernel-world.ts';
import { newerServer } from '../support/newer-server.ts';
import { configMapOf, secretOf } from '../support/retention.ts';

const revisionOf = (object: KubeObject) => object.metadata.resourceVersion!;
const goneBefore = (oldestRevision: string) => ({ code: 'GONE', details: { oldestRevision } });

describe.each([
  ['nats', process.env],
  ['newer nats', newerServer],
])('history on %s', (_name, environment) => {
  let server: HistoryServer;
  let cluster: Cluster;
  const api = (subject: string, body?: string) =>
    server.request(`troupe.${cluster.cluster}.api.${subject}`, body);
  const troupe = (line: string) => server.troupe(cluster, line);
  beforeAll(async () => {
    server = await historyServer(environment);
    cluster = await server.open({ nodes: 1 });
  });
  afterAll(() => server.close());

  test('get and list show the state at a revision or time', async () => {
    const a = await cluster.create(configMapOf('a', '1'));
    const b = await cluster.create(configMapOf('b', '1'));
    const { time } = (await cluster.history('cm', 'b')).changes[0]!;
    await server.world.clock.sleep(2);
    await cluster.replace(configMapOf('a', '2'));
    await cluster.delete('cm', 'b');
    await cluster.create(configMapOf('c', '1'));
    for (const asOf of [revisionOf(b), time, new Date(time)]) {
      expect(await cluster.get('cm', 'a', { asOf })).toEqual(a);
      expect((await cluster.list('cm', { asOf })).items).toEqual([a, b]);
      expect((await cluster.list('jobs', { asOf })).items).toEqual([]);
      await expect(cluster.get('cm', 'c', { asOf })).rejects.toMatchObject({ code: 'NOT_FOUND' });
    }
    expect(await cluster.get('cm', 'a', { resourceVersion: revisionOf(b) })).toEqual(a);
    const page = await api('list.configmaps.default._', `asOf: ${time}\nlimit: 1`);
    const next = await api('list.configmaps.default._', `continue: ${page.metadata.continue}`);
    expect([page.items, next.items]).toEqual([[a], [b]]);
    expect(await troupe(`get cm --as-of ${time} -o name`)).toBe('configmap/a\nconfigmap/b\n');
    expect(await troupe('get cm/a --as-of 24h')).toContain('the oldest revision available is 1 ');
    expect(await troupe('get cm --as-of yesterday')).toContain('must be a revision');
    expect(await troupe('history cm/a')).toContain('~ /data/value: "1" -> "2"');
  });

  test('request bodies may be YAML', async () => {
    const yaml = '# comment\napiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: yaml\ndata:\n  a: é\n';
    for (const text of [yaml, `\ufeff${yaml}`, `---\n${yaml}---\n`, yaml.replaceAll('\n', '\r\n')])
      expect((await api('apply.configmaps.default.yaml', text)).data).toEqual({ a: 'é' });
    expect((await api('patch.configmaps.default.yaml', 'data: {a: null, b: c}')).data).toEqual({ b: 'c' });
    expect((await api('apply.configmaps.default.yaml', `${yaml}---\n${yaml}`)).message).toContain(
      '2 objects',
    );
    expect((await api('apply.configmaps.default.yaml', `${yaml}  a: twice`)).data.a).toBe('twice');
    expect((await api('apply.configmaps.default.yaml', `${yaml}  b: [`)).message).toContain('line 8');
    expect((await api('apply.configmaps.default.yaml', yaml + '#'.repeat(300_000))).code).toBe(413);
  });

  test('a watch or list with a name shows only that object', async () => {
    for (const name of ['other', 'web']) await cluster.create(configMapOf(name, '1'));
    expect((await api('list.configmaps.default.web')).items).toMatchObject([{ metadata: { name: 'web' } }]);
    const seen: string[] = [];
    const subject = `troupe.${cluster.cluster}.api.watch.configmaps.default.web`;
    for await (const { data } of server.world.bus.stream(subject, new Uint8Array(), { idleMs: 20_000 })) {
      const { type, object } = decode(data) as { type: string; object: KubeObject };
      if (type !== 'BOOKMARK') seen.push(`${type} ${object.metadata.name}`);
      if (type === 'ADDED') for (const name of ['other', 'web']) await cluster.delete('cm', name);
      if (type === 'DELETED') break;
    }
    expect(seen).toEqual(['ADDED web', 'DELETED web']);
  });

  test('the history of a deleted pod has causes, transitions and diffs', async () => {
    await cluster.create(podNamed('web'));
    await cluster.pod('web').until((pod) => pod.status?.phase === 'Running');
    await cluster.delete('pods', 'web');
    await cluster.pod('web').untilGone();
    const history = await cluster.history('pods', 'web');
    expect(await api('history.pods.default.web')).toEqual(history);
    expect(history.complete).toBe(true);
    expect(history.changes.at(-1)!.type).toBe('DELETED');
    const text = await troupe('history pod/web');
    expect(text).toMatch(
      /ADDED {2}create by admin {2}\[placing.*-> bound.*phase: "Pending" -> "Running".*MODIFIED {2}delete/s,
    );
    const since = history.changes[0]!.revision;
    expect((await cluster.history('pods', 'web', { since })).changes).toEqual(history.changes.slice(1));
  });

  test('versions beyond the per-object limit get 410', async () => {
    const asOf = revisionOf(await cluster.create(configMapOf('busy', 'first')));
    const oldest = await cluster.replace(configMapOf('busy', 'oldest'));
    for (let index = 0; index < 63; index += 1) await cluster.replace(configMapOf('busy', `${index}`));
    const gone = goneBefore(revisionOf(oldest));
    await expect(cluster.list('cm', { asOf })).rejects.toMatchObject(gone);
    await expect(cluster.history('cm', 'busy', { since: asOf })).rejects.toMatchObject(gone);
    expect(await api('get.configmaps.default.busy', `asOf: ${asOf}`)).toMatchObject({ ...gone, code: 410 });
    expect((await cluster.list('cm', { asOf: revisionOf(oldest) })).items).toContainEqual(oldest);
    expect(await troupe('history cm/busy')).toContain(
      `before revision ${revisionOf(oldest)} are not retained`,
    );
  });

  test('old Secret values are not served, and nodes cannot read history', async () => {
    const asOf = revisionOf(await cluster.create(secretOf('s', 'old value')));
    const gone = goneBefore(revisionOf(await cluster.replace(secretOf('s', 'new value'))));
    await expect(cluster.get('secrets', 's', { asOf })).rejects.toMatchObject(gone);
    await expect(cluster.list('secrets', { asOf })).rejects.toMatchObject(gone);
    expect((await cluster.history('secrets', 's')).changes.at(-1)).not.toHaveProperty('diff');
    const asNode = (verb: string, body?: string) =>
      server.request(`troupe.${cluster.cluster}.from.n1.api.${verb}.services.default.kubernetes`, body);
    expect((await asNode('get')).kind).toBe('Service');
    for (const verb of ['get', 'list']) expect((await asNode(verb, `asOf: ${asOf}`)).code).toBe(403);
    expect((await asNode('history')).code).toBe(403);
  });

  test('history restarts at the last revision of a restore', async () => {
    const before = revisionOf(await cluster.create(configMapOf('restored', '1')));
    await cluster.close();
    const access = { ...server.world, cluster: cluster.cluster };
    const { revision } = await loadSnapshot(access, (await takeSnapshot(access))!);
    cluster = await server.open();
    const { items } = await cluster.list('cm');
    await cluster.delete('cm', 'restored');
    for (const asOf of [before, revision - 1])
      await expect(cluster.list('cm', { asOf })).rejects.toMatchObject(goneBefore(String(revision)));
    expect((await cluster.list('cm', { asOf: revision })).items).toEqual(items);
    expect((await cluster.history('cm', 'restored')).changes).toHaveLength(2);
  });
});
