// One body for `troupe up` and `startCluster`, simulated and real, before and after a restart. A simulated container
// runs no program, so what a command prints is compared only on real ones.
import { existsSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import { decode, encode } from 'dns-packet';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { waitLimit } from '../support/load.ts';
import { until } from '../support/real-cluster.ts';
import { application, startWithLibrary, startWithUp, type WholeCluster } from '../support/whole-cluster.ts';

jest.setTimeout(180_000);

/** Repeats the assertions until they hold. */
async function eventually(check: () => Promise<void>): Promise<void> {
  await until('the check holds', () =>
    check().then(
      () => true,
      () => undefined,
    ),
  ).catch(check);
}

describe.each([
  ['startCluster', 'simulated', startWithLibrary],
  ['startCluster', 'containerd', startWithLibrary],
  ['troupe up', 'simulated', startWithUp],
  ['troupe up', 'containerd', startWithUp],
] as const)('%s, %s,', (_way, runtime, start) => {
  const isReal = runtime === 'containerd';
  let cluster: WholeCluster;

  beforeAll(async () => {
    cluster = await start(runtime);
  });
  afterAll(async () => expect(await cluster.remove()).toEqual([]));

  describe.each(['before', 'across', 'after'])('%s a restart:', (namespace) => {
    const at = (name: string) => `${namespace}/${name}`;
    const web = () => cluster.client.resource('deployments').ref(at('web'));
    const job = () => cluster.client.resource('jobs').ref(at('once'));
    const service = (name: string) => cluster.client.resource('services').get(at(name));
    const node = () => cluster.client.resource('nodes').get('n1');
    const pods = async (labelSelector: string) =>
      (await cluster.client.resource('pods').list({ namespace, labelSelector })).items;
    const authority = async () =>
      (await cluster.client.resource('configmaps').get(at('kube-root-ca.crt'))).data;
    let firstAuthority: unknown;

    const expectOutput = (script: string, output: string) =>
      eventually(async () => {
        const started = cluster.client.exec(at('tool'), ['sh', '-c', `${script} 2>&1`]);
        if (!isReal) return expect(started).rejects.toMatchObject({ code: 'UNSUPPORTED' });
        await using shell = await started;
        expect([(await text(shell.stdout)).trim(), await shell.exit]).toEqual([output, 0]);
      });
    const expectPage = (host: string, page: string) =>
      expectOutput(`timeout 5 wget -qO- http://${host}/`, page);
    const expectEndpoints = (version: string, count: number) =>
      eventually(async () => {
        const ips = (await pods(`version=${version}`)).map(({ status }) => status?.podIP);
        const { subsets = [] } = await cluster.client.resource('endpoints').get(at('clusterip'));
        expect(subsets.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip)).sort()).toEqual(
          ips.sort(),
        );
        expect(ips).toHaveLength(count);
      });

    beforeAll(async () => {
      await cluster.client.apply(application(namespace));
      await cluster.client
        .pod(at('tool'))
        .until(({ status }) => status?.phase === 'Running', waitLimit(30_000));
      await web().rollout.untilComplete(waitLimit(30_000));
      await job().until(({ status }) => status?.completionTime !== undefined, waitLimit(30_000));
      firstAuthority = await authority();
      if (namespace === 'across') await cluster.restart();
    });
    afterAll(() => cluster.client.delete('namespaces', namespace));

    test('exec and logs reach a pod, which has its configuration and volumes', async () => {
      await expectOutput('echo $COLOR $(cat /login/user)', 'blue ada');
      await expectOutput('cat /plain/starts /kept/starts | wc -l', namespace === 'across' ? '4' : '2');
      await eventually(async () =>
        expect(await text(cluster.client.logs(at('tool')))).toBe(isReal ? 'started\n' : ''),
      );
    });

    test('each type of Service has its address and endpoints', async () => {
      await expectEndpoints('one', 1);
      const clusterIP = (await service('clusterip')).spec?.clusterIP;
      const nodePort = (await service('nodeport')).spec?.ports?.[0]?.nodePort;
      const balancer = (await service('loadbalancer')).status?.loadBalancer?.ingress?.[0]?.ip;
      expect(`${clusterIP} ${nodePort} ${balancer}`).toMatch(/^10\.113\.0\.\d+ 324\d\d 192\.0\.2\.2\d\d$/);
      const nodeIP = (await node()).status?.addresses?.[0]?.address;
      for (const host of [clusterIP!, `${nodeIP}:${nodePort}`, balancer!]) await expectPage(host, 'one');
    });

    // No client could reach a DNS server of the simulated node of `troupe up`, so it runs none.
    if (isReal || start === startWithLibrary)
      test.each(['clusterip', 'externalname'])('DNS resolves the Service %s', async (name) => {
        if (isReal) return expectPage(name, 'one');
        const reply = await cluster.client.nodes![0]!.machine.names.exchange({
          server: { address: gatewayAddress((await node()).spec!.podCIDR!), port: 53 },
          bytes: encode({ questions: [{ type: 'A', name: `${name}.${namespace}.svc.cluster.local` }] }),
          way: 'udp',
          timeoutMs: 10_000,
          isAnswer: () => true,
        });
        expect(decode(Buffer.from(reply)).answers?.at(-1)).toMatchObject({
          data: (await service('clusterip')).spec?.clusterIP,
        });
      });

    if (isReal)
      test('kubectl in a pod reaches the API, whose authority stays the same', async () => {
        await expectOutput(
          'kubectl auth whoami -o jsonpath={.status.userInfo.username}',
          `system:serviceaccount:${namespace}:default`,
        );
        expect(await authority()).toEqual(firstAuthority);
      });

    test('the Endpoints follow scaling and a rollout', async () => {
      await web().scale(2);
      await expectEndpoints('one', 2);
      await web().patch({ spec: { replicas: 1, template: { metadata: { labels: { version: 'two' } } } } });
      await web().rollout.untilComplete(waitLimit(30_000));
      await expectEndpoints('two', 1);
      await expectPage('clusterip', 'two');
    });

    test('the Job has run once', async () => {
      expect(await pods('job-name=once')).toMatchObject([
        { status: { phase: 'Succeeded', containerStatuses: [{ restartCount: 0 }] } },
      ]);
    });

    test('the volume of a deleted claim is deleted or retained', async () => {
      await cluster.client.delete('pods', at('tool'));
      for (const name of ['plain', 'kept']) {
        const claim = cluster.client.resource('persistentvolumeclaims').ref(at(name));
        const volume = cluster.client
          .resource('persistentvolumes')
          .ref((await claim.get()).spec!.volumeName!);
        const path = (await volume.get()).spec?.local?.path;
        await claim.delete();
        if (name === 'plain') await volume.untilGone(waitLimit(30_000));
        else await volume.until(({ status }) => status?.phase === 'Released', waitLimit(30_000));
        expect(existsSync(`${path}/starts`)).toBe(isReal && name === 'kept');
      }
    });
  });
});
