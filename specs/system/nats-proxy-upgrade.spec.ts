// Pods that the last release has started keep reaching NATS after an upgrade with kept containers.
import { execFileSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import { npmEnvironment } from '../support/installed-package.ts';
import { busybox, startRealCluster, troupe, until } from '../support/real-cluster.ts';

test('running pods keep their key and inbox, and renewals then close no connection', async () => {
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
  /** Reads the container's own variables and files once. The result connects with them. */
  const dialerOf = async (pod: string) => {
    const script = 'echo $NATS_URL; echo $NATS_INBOX_PREFIX; cat $NATS_CREDS';
    const { stdout } = await cluster.troupe('exec', pod, '--', 'sh', '-c', script);
    const [servers, inboxPrefix, ...creds] = stdout.split('\n');
    const authenticator = credsAuthenticator(Buffer.from(creds.join('\n')));
    return () =>
      until(`${pod} connects`, () =>
        connect({ servers, inboxPrefix, authenticator, reconnect: false }).catch(() => undefined),
      );
  };
  try {
    const accounts = { exempt: { isolated: 'false' }, confined: { lifetime: '10s' } };
    for (const [name, values] of Object.entries(accounts)) {
      const entries = Object.entries({ streams: 'ORDERS', ...values });
      const annotations = Object.fromEntries(
        entries.map(([key, value]) => [`nats.troupe.dev/${key}`, value]),
      );
      await cluster.client.apply({
        apiVersion: 'v1',
        kind: 'ServiceAccount',
        metadata: { name, annotations },
      });
      await startPod(name, name);
    }
    const dialers = await Promise.all(Object.keys(accounts).map(dialerOf));
    for (const command of ['stop --keep-containers', 'up --detach'])
      expect(await troupe([...command.split(' '), '--directory', cluster.directory])).toMatchObject({
        code: 0,
      });
    await startPod('new', 'confined');
    dialers.push(await dialerOf('new'));
    // The older pod's turn comes within its lifetime.
    await sleep(10_000);
    const connections = await Promise.all(dialers.map((dial) => dial()));
    await sleep(15_000);
    for (const connection of connections) {
      const reply = await connection.request('$JS.API.STREAM.NAMES', '', { timeout: 10_000 });
      expect(reply.json()).toMatchObject({ total: 0 });
      await connection.close();
    }
    const { items } = JSON.parse((await cluster.troupe('get', 'pods', '-o', 'json')).stdout);
    expect(items.map(({ status }: any) => status.containerStatuses[0].restartCount)).toEqual([0, 0, 0]);
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 300_000);
