// Pods that the last release has started keep reaching NATS after an upgrade with kept containers.
import { execFileSync } from 'node:child_process';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import { npmEnvironment } from '../support/installed-package.ts';
import { busybox, startRealCluster, troupe, until } from '../support/real-cluster.ts';

test('running pods connect as before, and new pods are isolated', async () => {
  const release = String(
    execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
  ).trim();
  // Only this `up` is the last release's.
  const script = `node=$1 main=$2; shift 2; [ $1 != up ] || main=${release}/dist/bin/main.js; exec $node $main "$@"`;
  const cluster = await startRealCluster({ runtime: 'containerd', launcher: ['sh', '-c', script, 'sh'] });
  const startPod = async (name: string, serviceAccountName: string) => {
    await cluster.client.create(
      busybox(name, ['sleep', '3600'], { serviceAccountName, restartPolicy: 'Always' }),
    );
    await cluster.client.pod(name).until(({ status }) => status?.phase === 'Running');
  };
  /** Resolves when the container's own variables and files work. */
  const isProxied = (pod: string) =>
    until(`${pod} connects`, async () => {
      const { stdout } = await cluster.troupe(
        'exec',
        pod,
        '--',
        'sh',
        '-c',
        'echo $NATS_URL; cat $NATS_CREDS',
      );
      const [servers, ...creds] = stdout.split('\n');
      if (!servers) return undefined;
      const authenticator = credsAuthenticator(Buffer.from(creds.join('\n')));
      const connection = await connect({ servers, authenticator }).catch(() => undefined);
      return connection?.close().then(() => servers.endsWith(':10422'));
    });
  try {
    for (const [name, isolated] of Object.entries({ plain: undefined, confined: 'true' })) {
      const annotations = { 'nats.troupe.dev/subscribe': name, 'nats.troupe.dev/isolated': isolated };
      await cluster.client.apply({
        apiVersion: 'v1',
        kind: 'ServiceAccount',
        metadata: { name, annotations },
      });
      await startPod(name, name);
    }
    for (const command of ['stop --keep-containers', 'up --detach'])
      expect(await troupe([...command.split(' '), '--directory', cluster.directory])).toMatchObject({
        code: 0,
      });
    await until(
      'the older pod has its Event',
      async () =>
        /NotIsolated\s+pod\/plain/.exec((await cluster.troupe('get', 'events')).stdout) ?? undefined,
    );
    await startPod('new', 'plain');
    expect(await Promise.all(['plain', 'confined', 'new'].map(isProxied))).toEqual([false, true, true]);
    const { items } = JSON.parse((await cluster.troupe('get', 'pods', '-o', 'json')).stdout);
    expect(items.map(({ status }: any) => status.containerStatuses[0].restartCount)).toEqual([0, 0, 0]);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 300_000);
