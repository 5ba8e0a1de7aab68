// cordon, uncordon, drain, taint, label and annotate, with kubectl's output and errors.
import { applyTaintChange, parseTaintChange, taintResultText } from '../../../cli/change/taints.ts';
import { selectPodsToDrain } from '../../../cli/drain/filters.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { Rig } from './rig.ts';

let rig: Rig;
beforeEach(async () => {
  rig = await Rig.start();
});
afterEach(() => rig.stop());

const spec = async () => (await rig.client.get('nodes', 'n1')).spec as any;

async function startPod(name: string, more: object = {}, labels = {}): Promise<void> {
  const containers = [{ name: 'main', image: 'nginx' }];
  await rig.client.create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', labels },
    spec: { containers, ...more },
  });
  await rig.client.pod(name).until((pod) => pod.status?.phase === 'Running', { withinMs: 45_000 });
}

describe('cordon and uncordon', () => {
  test('update the node and print the result', async () => {
    expect(await rig.run('cordon n1')).toEqual({ code: 0, out: 'node/n1 cordoned\n', err: '' });
    expect(await spec()).toMatchObject({
      unschedulable: true,
      taints: [{ key: 'node.kubernetes.io/unschedulable', effect: 'NoSchedule' }],
    });
    expect((await rig.run('cordon node/n1')).out).toBe('node/n1 already cordoned\n');
    expect((await rig.run('get nodes')).out).toMatch(/n1 +Ready,SchedulingDisabled /);
    expect((await rig.run('uncordon n1 --dry-run=server')).out).toBe('node/n1 uncordoned (server dry run)\n');
    expect((await rig.run('uncordon n1')).out).toBe('node/n1 uncordoned\n');
    expect((await spec()).taints).toBeUndefined();
    expect((await rig.run('uncordon n1')).out).toBe('node/n1 already uncordoned\n');
  });

  test.each([
    ['cordon', 'error: USAGE: cordon NODE [flags]\n'],
    ['cordon n1 -l a=b', 'error: cannot specify both a node name and a --selector option\n'],
    ['cordon n2', 'Error from server (NotFound): nodes "n2" not found\n'],
    ['cordon pod/n1', 'error: "pod/n1" does not name a node\n'],
    [
      'cordon n1 --dry-run=often',
      'error: Invalid dry-run value (often). Must be "none", "server", or "client".\n',
    ],
  ])('rejects troupe %s', async (line, err) => {
    expect(await rig.run(line)).toEqual({ code: 1, out: '', err });
  });
});

describe('drain', () => {
  test('stops at pods without a controller, and leaves the node cordoned', async () => {
    await startPod('web');
    const error = 'cannot delete Pods that declare no controller (use --force to override): default/web';
    expect(await rig.run('drain n1')).toEqual({
      code: 1,
      out: 'node/n1 cordoned\n',
      err:
        `error: unable to drain node "n1" due to error: ${error}, continuing command...\n` +
        `There are pending nodes to be drained:\n n1\n${error}\n`,
    });
    expect((await rig.client.get('pods', 'web')).metadata.deletionTimestamp).toBeUndefined();
  });

  test('with --force, evicts pods without a controller and waits until they are deleted', async () => {
    await startPod('web', {}, { app: 'web' });
    await startPod('other');
    expect(await rig.run('drain n1 --force --pod-selector app=web --grace-period=1')).toEqual({
      code: 0,
      out: 'node/n1 cordoned\nevicting pod default/web\npod/web evicted\nnode/n1 drained\n',
      err: 'Warning: deleting Pods that declare no controller: default/web\n',
    });
    const { items } = await rig.client.list('pods');
    expect(items.map(({ metadata }) => metadata.name)).toEqual(['other']);
    expect((await rig.run('drain n1 --force --disable-eviction')).out).toBe(
      'node/n1 already cordoned\ndeleting pod default/other\npod/other deleted\nnode/n1 drained\n',
    );
  });

  test('retries while a PodDisruptionBudget blocks the eviction, and fails after the timeout', async () => {
    await startPod('web', {}, { app: 'web' });
    await rig.client.create({
      apiVersion: 'policy/v1',
      kind: 'PodDisruptionBudget',
      metadata: { name: 'web', namespace: 'default' },
      spec: { minAvailable: 1, selector: { matchLabels: { app: 'web' } } },
    });
    const running = rig.spawn('drain n1 --force --timeout=1s');
    const { code, err } = await running.outcome;
    const budgetMessage = "Cannot evict pod as it would violate the pod's disruption budget.";
    expect(code).toBe(1);
    expect(err).toContain(
      `error when evicting pods/"web" -n "default" (will retry after 5s): ${budgetMessage}\n`,
    );
    expect(err).toContain('drain did not complete within 1s');
    expect((await rig.client.get('pods', 'web')).metadata.deletionTimestamp).toBeUndefined();
    expect((await rig.run('get pdb')).out).toMatch(
      /^NAME +MIN AVAILABLE +MAX UNAVAILABLE +ALLOWED DISRUPTIONS +AGE\nweb +1 +N\/A +0 /,
    );
    const described = (await rig.run('describe pdb web')).out;
    expect(described).toMatch(/Min available: +1\nSelector: +app=web\nStatus:\n/);
    expect(described).toMatch(/Allowed disruptions: +0\n +Current: +1\n +Desired: +1\n +Total: +1\n/);
  });

  test('a dry run changes nothing', async () => {
    await startPod('web');
    const { out } = await rig.run('drain n1 --force --dry-run=server');
    expect(out).toBe(
      'node/n1 cordoned (server dry run)\nevicting pod default/web (server dry run)\nnode/n1 drained (server dry run)\n',
    );
    expect((await spec()).unschedulable).toBeUndefined();
    expect((await rig.client.get('pods', 'web')).metadata.deletionTimestamp).toBeUndefined();
  });

  const pod = (
    name: string,
    more: { owner?: string; emptyDir?: boolean; phase?: string; mirror?: boolean },
  ) =>
    ({
      metadata: {
        name,
        namespace: 'a',
        ...(more.owner ? { ownerReferences: [{ kind: more.owner, controller: true }] } : {}),
        ...(more.mirror ? { annotations: { 'kubernetes.io/config.mirror': 'x' } } : {}),
      },
      spec: { volumes: more.emptyDir ? [{ name: 'v', emptyDir: {} }] : [] },
      status: { phase: more.phase ?? 'Running' },
    }) as unknown as Pod;

  test('classifies pods as blocking, skipped or to be evicted', () => {
    const pods = [
      pod('set', { owner: 'ReplicaSet' }),
      pod('daemon', { owner: 'DaemonSet' }),
      pod('store', { owner: 'ReplicaSet', emptyDir: true }),
      pod('bare', {}),
      pod('over', { phase: 'Succeeded', emptyDir: true }),
      pod('static', { mirror: true }),
    ];
    const none = { ignoreDaemonsets: false, deleteEmptydirData: false, force: false };
    expect(selectPodsToDrain(pods, none).errors).toEqual([
      'cannot delete DaemonSet-managed Pods (use --ignore-daemonsets to ignore): a/daemon',
      'cannot delete Pods with local storage (use --delete-emptydir-data to override): a/store',
      'cannot delete Pods that declare no controller (use --force to override): a/bare',
    ]);
    const all = selectPodsToDrain(pods, { ignoreDaemonsets: true, deleteEmptydirData: true, force: true });
    expect(all.errors).toEqual([]);
    expect(all.evictable.map(({ metadata }) => metadata.name)).toEqual(['set', 'store', 'bare', 'over']);
    expect(all.warnings).toBe(
      'ignoring DaemonSet-managed Pods: a/daemon; deleting Pods that declare no controller: a/bare',
    );
  });
});

describe('taint', () => {
  test('adds, overwrites and removes taints', async () => {
    expect(await rig.run('taint nodes n1 upkeep=now:NoSchedule gpu:PreferNoSchedule')).toEqual({
      code: 0,
      out: 'node/n1 tainted\n',
      err: '',
    });
    expect((await spec()).taints).toEqual([
      { key: 'upkeep', value: 'now', effect: 'NoSchedule' },
      { key: 'gpu', effect: 'PreferNoSchedule' },
    ]);
    expect((await rig.run('taint node n1 upkeep=later:NoSchedule')).err).toBe(
      'error: node n1 already has upkeep taint(s) with same effect(s) and --overwrite is false\n',
    );
    expect((await rig.run('taint node n1 upkeep=later:NoSchedule gpu- --overwrite')).out).toBe(
      'node/n1 modified\n',
    );
    expect((await spec()).taints).toEqual([{ key: 'upkeep', value: 'later', effect: 'NoSchedule' }]);
    expect((await rig.run('taint nodes --all upkeep:NoSchedule-')).out).toBe('node/n1 untainted\n');
    expect((await rig.run('taint nodes n1 upkeep-')).err).toBe('error: taint "upkeep" not found\n');
  });

  test.each([
    ['taint pods web a:NoSchedule', 'error: invalid resource type pods, only [nodes] are supported\n'],
    ['taint nodes n1', 'error: at least one taint update is required\n'],
    ['taint nodes n1 a=b', 'error: unknown taint spec: a=b\n'],
    ['taint nodes n1 a=b:Often', 'error: invalid taint effect: Often, unsupported taint effect\n'],
  ])('rejects troupe %s', async (line, err) => {
    expect(await rig.run(line)).toEqual({ code: 1, out: '', err });
  });

  test('the same taint cannot be set twice, or set and removed', () => {
    expect(() => parseTaintChange(['a:NoSchedule', 'a=b:NoSchedule'])).toThrow(
      'duplicated taints with the same key and effect',
    );
    expect(() => parseTaintChange(['a:NoSchedule', 'a-'])).toThrow('can not both modify and remove');
    expect(taintResultText(parseTaintChange(['a:NoSchedule', 'b-']))).toBe('modified');
    const both = [
      { key: 'a', effect: 'NoSchedule' },
      { key: 'a', effect: 'NoExecute' },
    ] as const;
    expect(applyTaintChange('n1', both, parseTaintChange(['a:NoExecute-']), false)).toEqual([both[0]]);
    expect(applyTaintChange('n1', both, parseTaintChange(['a-']), false)).toEqual([]);
  });
});

describe('label and annotate', () => {
  test('add, overwrite and remove keys', async () => {
    expect((await rig.run('label nodes n1 zone=a')).out).toBe('node/n1 labeled\n');
    expect((await rig.run('label nodes n1 zone=a')).out).toBe('node/n1 not labeled\n');
    expect(await rig.run('label node/n1 zone=b')).toEqual({
      code: 1,
      out: '',
      err: "error: 'zone' already has a value (a), and --overwrite is false\n",
    });
    expect((await rig.run('label node n1 zone=b --overwrite')).out).toBe('node/n1 labeled\n');
    expect((await rig.run('label node n1 zone- none-')).out).toBe(
      'label "none" not found.\nnode/n1 unlabeled\n',
    );
    expect((await rig.run('annotate node n1 owner=ann')).out).toBe('node/n1 annotated\n');
    expect((await rig.run('annotate node n1 owner=bob')).err).toBe(
      "error: --overwrite is false but found the following declared annotation(s): 'owner' already has a value (ann)\n",
    );
    const { metadata } = await rig.client.get('nodes', 'n1');
    expect([metadata.labels, metadata.annotations?.owner]).toEqual([undefined, 'ann']);
  });

  test.each([
    ['label nodes n1', 'error: at least one label update is required\n'],
    [
      'label nodes a=b',
      'error: one or more resources must be specified as <resource> <name> or <resource>/<name>\n',
    ],
    ['label nodes n1 a=b a-', 'error: cannot modify and remove the same label: "a"\n'],
  ])('rejects troupe %s', async (line, err) => {
    expect(await rig.run(line)).toEqual({ code: 1, out: '', err });
  });
});
