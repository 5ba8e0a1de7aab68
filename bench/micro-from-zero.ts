// Measures the first reply of a NATS micro service that is at zero replicas, on one real node of `troupe up`.
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Client } from '../client/index.ts';
import { connect } from '../library/connect.ts';
import { connectNats } from '../messaging/nats/index.ts';
import type { Bus } from '../messaging/ports.ts';
import { poll } from '../messaging/retry.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import { packageFile } from '../messaging/system/package-files.ts';
import { isConditionTrue } from '../schemas/conditions.ts';
import { timed, troupe } from './command.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { startMirror } from './mirror.ts';

const ROUNDS = 9;
/** Before each turn, so that the work of the previous one has ended. */
const PAUSE_MS = 1_000;
const WAIT_MS = 30_000;
const clock = systemClock();

const SERVICE = `
const { connect, credsAuthenticator } = require('@nats-io/transport-node');
const { Svcm } = require('@nats-io/services');
const { NAME: name, NATS_URL: servers, NATS_CREDS: creds } = process.env;
connect({ servers, authenticator: credsAuthenticator(fs.readFileSync(creds)) }).then(async (connection) => {
  const service = await new Svcm(connection).add({ name, version: '1.0.0' });
  service.addEndpoint('get', { subject: 'bench.' + name, handler: (_, message) => message.respond('ok') });
});`;

/** The container runs this computer's Node.js and this checkout's packages. */
function podSpec(name: string) {
  const packages = join(dirname(packageFile('package.json')), 'node_modules');
  const paths = [...new Set(['/lib', '/lib64', '/usr', join(process.execPath, '../..'), packages])].filter(
    existsSync,
  );
  const container = {
    name: 'main',
    image: 'busybox',
    imagePullPolicy: 'IfNotPresent',
    command: [process.execPath, '--eval', SERVICE],
    env: Object.entries({ NAME: name, NODE_PATH: packages }).map(([name, value]) => ({ name, value })),
    terminationMessagePolicy: 'FallbackToLogsOnError',
    volumeMounts: paths.map((mountPath, i) => ({ name: `host-${i}`, mountPath, readOnly: true })),
  };
  const volumes = paths.map((path, i) => ({ name: `host-${i}`, hostPath: { path } }));
  return {
    serviceAccountName: 'service',
    terminationGracePeriodSeconds: 0,
    containers: [container],
    volumes,
  };
}

const ask = (caller: Bus, name: string) =>
  caller.request(`bench.${name}`, new Uint8Array(), { timeoutMs: WAIT_MS });

async function byHandMs(client: Client, caller: Bus, name: string): Promise<number> {
  await clock.sleep(PAUSE_MS);
  return timed(async () => {
    await client.create({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec: podSpec(name) });
    const reply = () => ask(caller, name).catch(() => undefined);
    if (await poll({ clock, delayMs: 10, withinMs: WAIT_MS }, undefined, reply)) return;
    throw new Error(`pod ${name} does not reply: ${JSON.stringify((await client.get('pods', name)).status)}`);
  });
}

/** Each turn has its own Deployment, since one would need a minute to return to zero. */
async function fromZeroMs(client: Client, caller: Bus, name: string): Promise<number> {
  const labels = { app: name };
  const template = { metadata: { labels }, spec: podSpec(name) };
  const deployments = client.resource('deployments');
  await deployments.apply({
    metadata: { name },
    spec: { replicas: 0, selector: { matchLabels: labels }, template },
  });
  // An autoscaler that came before the rollout would start the pod of a trial.
  await deployments.ref(name).rollout.untilComplete();
  const metric = { name: 'nats_requests_per_second', selector: { matchLabels: { micro: name } } };
  const autoscalers = client.resource('horizontalpodautoscalers');
  await autoscalers.apply({
    metadata: { name, annotations: { 'nats.troupe.dev/subjects': `bench.${name}` } },
    spec: {
      scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name },
      minReplicas: 0,
      maxReplicas: 1,
      metrics: [
        { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '50' } } },
      ],
    },
  });
  await poll({ clock, delayMs: 100, withinMs: WAIT_MS }, undefined, async () =>
    isConditionTrue((await autoscalers.get(name)).status?.conditions, 'ScalingActive'),
  );
  await clock.sleep(PAUSE_MS);
  return timed(async () => {
    const error = (await ask(caller, name)).headers['Nats-Service-Error'];
    if (error) throw new Error(error);
  });
}

async function measure(directory: string): Promise<Figure> {
  const contextFile = join(directory, 'context.json');
  await using client = await connect({ contextFile });
  const annotations = { 'nats.troupe.dev/subscribe': 'bench.>, $SRV.>' };
  await client.resource('serviceaccounts').apply({ metadata: { name: 'service', annotations } });
  const flags = ['--publish', 'bench.>', '--nats', join(directory, 'caller'), '--context-file', contextFile];
  const context = JSON.parse(
    await readFile((await troupe(['credential', 'create', 'caller', ...flags])).trim(), 'utf8'),
  );
  const { url: servers, creds, inbox_prefix: inboxPrefix } = context;
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const { bus: caller, close } = await connectNats({ ...ports, name: 'caller', servers, creds, inboxPrefix });
  await using _connection = { [Symbol.asyncDispose]: close };
  // This turn pulls the images.
  await byHandMs(client, caller, 'first');
  const byHand: number[] = [];
  const fromZero: number[] = [];
  for (let round = 0; round < scaled(ROUNDS); round += 1) {
    byHand.push(await byHandMs(client, caller, `by-hand-${round}`));
    fromZero.push(await fromZeroMs(client, caller, `from-zero-${round}`));
  }
  return {
    name: 'micro-from-zero',
    value: quantile(fromZero, 0.5),
    unit: 'ms',
    baseline: quantile(byHand, 0.5),
  };
}

/**
 * `micro-from-zero`: the median time from the first request to its reply. Baseline: creating the same pod, and asking
 * it every 10 ms until it replies.
 */
export async function microFromZero(): Promise<Figure[]> {
  const work = await mkdtemp('/tmp/troupe-bench-');
  const directory = join(work, 'cluster');
  using mirror = await startMirror();
  try {
    await troupe(['up', '--detach', '--cluster', 'bench', '--directory', directory, mirror.flag]);
    return [await measure(directory)];
  } finally {
    await troupe(['down', '--yes', '--volumes', '--grace-period', '0', '--directory', directory]);
    await rm(work, { recursive: true, force: true });
  }
}
