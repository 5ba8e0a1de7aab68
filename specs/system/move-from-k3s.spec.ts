// Runs docs/guides/move-from-k3s.md on a simulated node with a real nats-server, kubectl and Helm.
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { stateOf } from '../support/jetstream-objects.ts';
import { claim, ingress, natsStream, statefulSet } from '../support/k3s-objects.ts';
import { kubectlFor } from '../support/kubectl-run.ts';
import { MAIN, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';

jest.setTimeout(120_000);

const GUIDE = readFileSync('docs/guides/move-from-k3s.md', 'utf8');
const blocks = [...GUIDE.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, text]) => text!);

let cluster: RealCluster;
let home: string;
const kubectl = kubectlFor(() => cluster);

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-k3s-');
  cluster = await startRealCluster({ runtime: 'simulated' });
  mkdirSync(join(home, 'bin'));
  const context = statePaths(cluster.directory).context;
  const command = `#!/bin/sh\nexec ${process.execPath} ${MAIN} --context-file ${context} "$@"\n`;
  writeFileSync(join(home, 'bin/troupe'), command, { mode: 0o755 });
  symlinkSync(condaProgram('helm'), join(home, 'bin/helm'));
  for (const [, name, text] of GUIDE.matchAll(/as `(\S+)`:\n\n```yaml\n(.*?)```/gs))
    writeFileSync(join(home, name!), text!);
});

afterAll(async () => {
  rmSync(home, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
});

async function shell(script: string): Promise<string> {
  const env = { PATH: `${home}/bin:/usr/bin:/bin`, HOME: home, EXAMPLES: resolve('examples') };
  return (await promisify(execFile)('sh', ['-ec', script], { cwd: home, env })).stdout;
}

/** Runs the guide's next block, which must have this text. */
function run(text: string): Promise<string> {
  expect(blocks[0]).toContain(text);
  return shell(blocks.shift()!);
}

test.each([
  ['apply --dry-run=server', claim('local-path'), 'on Troupe, use troupe-local-path'],
  ['apply --server-side --dry-run=server', ingress('traefik'), 'on Troupe, install Traefik first'],
  ['create --dry-run=server', statefulSet('local-path'), 'on Troupe, use troupe-local-path'],
  ['apply', natsStream({ maxAge: '1h' }), 'unknown field "spec.maxAge" (use max_age)'],
  ['apply --server-side', natsStream({ replicas: 3 }), 'not declared in schema (use num_replicas)'],
])('kubectl %s prints the hint (%#)', async (command, object, hint) => {
  expect(await kubectl.run(`${command} -f -`, JSON.stringify(object))).toMatchObject({
    code: object.kind === 'NatsStream' ? 1 : 0,
    stderr: expect.stringContaining(hint),
  });
});

test('kubectl prints the hint for the path of a kind', async () => {
  const { stderr } = await kubectl.run('get --raw /apis/keda.sh/v1alpha1/scaledobjects');
  expect(stderr).toContain('on Troupe, use a HorizontalPodAutoscaler');
});

step('a claim of the class local-path gets a volume', async () => {
  await run('class.yaml');
  await kubectl.output('apply -f -', JSON.stringify(statefulSet('local-path')));
  await shell('troupe rollout status statefulset/db');
  expect(await shell('troupe get pvc')).toMatch(/data-db-0 +Bound .* local-path/);
});

step('an Ingress has the class traefik, whether it names it or not', async () => {
  await run('traefik.yaml');
  for (const name of ['traefik', undefined]) {
    const line = 'create --dry-run=server -f - -o jsonpath={.spec.ingressClassName}';
    expect(await kubectl.output(line, JSON.stringify(ingress(name)))).toBe('traefik');
  }
});

step("the consumer's backlog scales the workers", async () => {
  await run('orders.yaml');
  const isReady = async () => stateOf(await cluster.client.get('natsconsumer', 'worker')) === 'Ready';
  await until('the consumer is ready', async () => (await isReady()) || undefined);
  await shell(
    "troupe create deployment worker --image worker; troupe credential create shop --publish 'orders.>' --nats shop",
  );
  const context = JSON.parse(readFileSync(join(home, 'shop/context.json'), 'utf8'));
  const nats = await connect({
    servers: context.url,
    authenticator: credsAuthenticator(readFileSync(resolve(home, context.creds))),
    inboxPrefix: context.inbox_prefix,
  });
  await Promise.all(
    Array.from({ length: 30 }, () => nats.request('orders.new', '', { timeout: 20_000 })),
  ).finally(() => nats.close());
  await run('scaler.yaml');
  const replicas = async () => (await cluster.client.get('deployments', 'worker')).spec!.replicas;
  await until(
    'there is a worker for every 10 messages',
    async () => (await replicas()) === 3 || undefined,
    60_000,
  );
});

step('Helm installs a chart with its values', async () => {
  await shell('helm create web; echo "replicaCount: 2" > values.yaml');
  expect(await run('helm upgrade')).toContain('STATUS: deployed');
  expect((await cluster.client.get('deployments', 'web/web')).spec!.replicas).toBe(2);
  expect(blocks).toEqual([]);
});
