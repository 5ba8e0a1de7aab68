// The Kubernetes profile and a real control plane get the same manifests, and must refuse the same objects and pods.
import { type ApiServer, startApiServer } from '../../bench/versus/api-server.ts';
import { untilAccepted } from '../../bench/versus/side.ts';
import { parseScenario } from '../../lab/index.ts';
import { SimWorld } from '../../lab/sim/world.ts';
import { kindOf } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { MISTAKES, type Mistake } from '../support/differential/mistakes.ts';

const PROGRAMS = new Map(
  ['etcd', 'kube-apiserver', 'kube-controller-manager'].map((name) => [name, condaProgram(name)]),
);
const CONTROLLERS = 'deployment,replicaset,statefulset,job,resourcequota,serviceaccount';
const WORKLOADS = ['Deployment', 'StatefulSet', 'Job'];

interface Side {
  /** Resolves to the message of a refusal. */
  create(object: KubeObject): Promise<string | undefined>;
  list(kind: 'Pod' | 'Event' | 'ServiceAccount' | 'ResourceQuota', namespace: string): Promise<KubeObject[]>;
  until<T>(attempt: () => Promise<T>): Promise<T>;
}

/** The reason of an admission plugin is compared as text. The wording of validation errors differs in places. */
function summaryOf(message: string): string {
  return / is forbidden: (.*)/.exec(message)?.[1] ?? (message.includes(' is invalid') ? 'invalid' : message);
}

async function outcomeOf(side: Side, { objects, namespaceLabels }: Mistake, namespace: string) {
  const metadata = { name: namespace, labels: namespaceLabels };
  expect(await side.create({ apiVersion: 'v1', kind: 'Namespace', metadata })).toBeUndefined();
  const placed = objects.map((one) => ({ ...one, metadata: { ...one.metadata, namespace } }));
  const last = placed.pop()!;
  for (const one of placed) expect(await side.create(one)).toBeUndefined();
  await side.until(async () => {
    const accounts = await side.list('ServiceAccount', namespace);
    if (!accounts.some((one) => one.metadata.name === 'default')) throw new Error('no default account');
    const quotas = await side.list('ResourceQuota', namespace);
    if (quotas.some(({ status }) => !status?.hard)) throw new Error('a quota has no status');
  });
  const refusal = await side.create(last);
  if (refusal) return `refused: ${summaryOf(refusal)}`;
  if (!WORKLOADS.includes(last.kind)) return 'accepted';
  return side.until(async () => {
    if ((await side.list('Pod', namespace)).length > 0) return 'has a pod';
    const failure = (await side.list('Event', namespace)).find(({ reason }) => reason === 'FailedCreate');
    if (!failure) throw new Error(`${namespace} has neither a pod nor a FailedCreate Event`);
    return `its pod is refused: ${summaryOf(String(failure.message))}`;
  });
}

async function outcomesOf(side: Side): Promise<Record<string, string>> {
  const outcomes = Object.entries(MISTAKES).map(async ([name, mistake], index) => [
    name,
    await outcomeOf(side, mistake, `case-${index}`),
  ]);
  return Object.fromEntries(await Promise.all(outcomes));
}

async function inProfile(): Promise<Record<string, string>> {
  const world = new SimWorld(parseScenario({ cluster: { nodes: 1, hosts: 1, profile: 'kubernetes' } }), 1);
  await world.start();
  const side: Side = {
    create: (object) => world.client.create(object).then(() => undefined, String),
    list: async (kind, namespace) =>
      (kind === 'Event' ? world.events.list() : world.objects.all().map(({ object }) => object)).filter(
        (one) => one.kind === kind && one.metadata.namespace === namespace,
      ),
    until: (attempt) => world.clock.sleep(5_000).then(attempt),
  };
  return world.timeline.until(outcomesOf(side));
}

function inKubernetes({ api }: ApiServer): Promise<Record<string, string>> {
  return outcomesOf({
    async create(object) {
      const { apiVersion, metadata } = object;
      const scope = metadata.namespace ? `/namespaces/${metadata.namespace}` : '';
      const path = `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}${scope}/${kindOf(object)!.plural}`;
      const response = await api.exchange('POST', path, 'json', object);
      const { message } = JSON.parse(Buffer.concat(await response.toArray()).toString());
      return response.statusCode === 201 ? undefined : message;
    },
    list: async (kind, namespace) =>
      JSON.parse(String(await api.send('GET', `/api/v1/namespaces/${namespace}/${kind.toLowerCase()}s`)))
        .items,
    until: untilAccepted,
  });
}

test('the profile refuses what kube-apiserver and kube-controller-manager refuse, and nothing else', async () => {
  const ours = await inProfile();
  const server = await startApiServer((program) => PROGRAMS.get(program)!);
  try {
    server.start('kube-controller-manager', {
      kubeconfig: 'kubeconfig',
      controllers: CONTROLLERS,
      'kube-api-qps': 1_000,
      'kube-api-burst': 1_000,
      'leader-elect': false,
      'secure-port': 0,
    });
    await untilAccepted(() => server.api.send('GET', '/api/v1/namespaces/default/serviceaccounts/default'));
    const theirs = await inKubernetes(server);
    // Troupe already checks this in a pod template.
    const early = 'an image with a trailing space';
    expect(theirs[early]).toBe('its pod is refused: invalid');
    expect(ours).toEqual({ ...theirs, [early]: 'refused: invalid' });
    expect(theirs['no mistake']).toBe('has a pod');
    expect(theirs['a Deployment without its ServiceAccount']).toContain('serviceaccount "app" not found');
  } finally {
    server.stop();
  }
}, 360_000);
