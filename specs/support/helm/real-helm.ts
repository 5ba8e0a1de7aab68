// Installs, upgrades and rolls back a chart with Helm on kube-apiserver. No controller runs there: Jobs complete and
// claims are bound as soon as they are created.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Api, Endpoint } from '../../../bench/versus/api.ts';
import { startApiServer } from '../../../bench/versus/api-server.ts';
import { BUILT_IN } from '../../../schemas/kinds.ts';

export type Action = 'install' | 'upgrade' | 'rollback';
/** An action is absent if the one before it failed. */
export type Outcomes = Partial<Record<Action, { error?: string; objects: any[] }>>;

export interface ChartPair {
  readonly from: string;
  readonly to: string;
  /** Also the name of the release. */
  readonly namespace: string;
  readonly set?: string[];
}

export const COMPARED_KINDS = [
  ...['Deployment', 'StatefulSet', 'DaemonSet', 'Job', 'CronJob', 'Service', 'ConfigMap', 'Secret'],
  ...['PersistentVolumeClaim', 'PodDisruptionBudget', 'ServiceAccount', 'Role', 'RoleBinding', 'ClusterRole'],
  ...['ClusterRoleBinding', 'NetworkPolicy', 'IngressClass', 'ValidatingWebhookConfiguration'],
];
const TIME = '2026-01-01T00:00:00Z';
const COMPLETE = {
  startTime: TIME,
  completionTime: TIME,
  succeeded: 1,
  conditions: ['SuccessCriteriaMet', 'Complete'].map((type) => ({ type, status: 'True' })),
};

function collectionOf(kind: string, namespace: string): string {
  const { apiVersion, plural, namespaced } = BUILT_IN.all.find((one) => one.kind === kind)!;
  const scope = namespaced ? `namespaces/${namespace}/` : '';
  return `/${apiVersion === 'v1' ? 'api' : 'apis'}/${apiVersion}/${scope}${plural}`;
}

const kubeconfigOf = ({ port, ca, cert, key }: Endpoint) => ({
  'current-context': 'spec',
  contexts: [{ name: 'spec', context: { cluster: 'spec', user: 'spec' } }],
  clusters: [
    {
      name: 'spec',
      cluster: { server: `https://127.0.0.1:${port}`, 'certificate-authority-data': btoa(ca) },
    },
  ],
  users: [{ name: 'spec', user: { 'client-certificate-data': btoa(cert), 'client-key-data': btoa(key) } }],
});

async function replaceControllers(api: Api): Promise<Disposable[]> {
  await api.send('POST', '/apis/storage.k8s.io/v1/storageclasses', {
    metadata: { name: 'standard', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
    provisioner: 'example.com/disk',
    allowVolumeExpansion: true,
  });
  const onCreation = (all: string, kind: string, act: (path: string, object: any) => Promise<unknown>) =>
    api.watch(all, (type, object) => {
      const { namespace, name } = object.metadata;
      if (type === 'ADDED') void act(`${collectionOf(kind, namespace)}/${name}`, object).catch(ignore(404));
    });
  return Promise.all([
    onCreation('/apis/batch/v1/jobs', 'Job', (path) =>
      api.send('PATCH', `${path}/status`, { status: COMPLETE }),
    ),
    onCreation('/api/v1/persistentvolumeclaims', 'PersistentVolumeClaim', async (path, { spec }) => {
      await api.send('PATCH', path, { spec: { volumeName: spec.volumeName || 'disk' } });
      await api.send('PATCH', `${path}/status`, {
        status: { phase: 'Bound', capacity: spec.resources.requests },
      });
    }),
  ]);
}

const ignore = (code: number) => (error: any) =>
  error.statusCode === code ? undefined : Promise.reject(error);

/** With the Secrets in which Helm stores the release. Objects without a namespace have the release in their name. */
async function objectsIn(api: Api, namespace: string): Promise<any[]> {
  const lists = COMPARED_KINDS.map(async (kind) => {
    const path = `${collectionOf(kind, namespace)}?labelSelector=!kubernetes.io/bootstrapping`;
    const { apiVersion, items } = JSON.parse(String(await api.send('GET', path)));
    return items.map((item: object) => ({ apiVersion, kind, ...item }));
  });
  const all = (await Promise.all(lists)).flat();
  return all.filter(({ metadata }) => metadata.namespace || metadata.name.includes(namespace));
}

export async function startHelm(pathOf: (program: string) => string) {
  const server = await startApiServer(pathOf, {
    'disable-admission-plugins': 'StorageObjectInUseProtection',
  });
  const { api } = server;
  const watches = await replaceControllers(api);
  const home = mkdtempSync(join(tmpdir(), 'troupe-helm-'));
  const env = { HOME: home, KUBECONFIG: join(home, 'kubeconfig'), GOGC: '800' };
  writeFileSync(env.KUBECONFIG, JSON.stringify(kubeconfigOf(server.endpoint)), { mode: 0o600 });
  const errorOf = (args: string[]) =>
    new Promise<string | undefined>((resolve) =>
      execFile(pathOf('helm'), args, { env }, (error, _, stderr) =>
        resolve(error ? stderr || error.message : undefined),
      ),
    );
  return {
    /** Starts from an empty namespace, and leaves it empty. */
    async outcomesOf({ from, to, namespace, set = [] }: ChartPair, serverSide: boolean): Promise<Outcomes> {
      await api.send('POST', '/api/v1/namespaces', { metadata: { name: namespace } }).catch(ignore(409));
      const values = set.map((one) => `--set=${one}`);
      const flags = [`--namespace=${namespace}`, `--server-side=${serverSide}`, '--timeout=2m'];
      const commands = { install: [from, ...values], upgrade: [to, ...values], rollback: ['1'] };
      const outcomes: Outcomes = {};
      let objects: any[] = [];
      for (const [action, args] of Object.entries(commands)) {
        const error = await errorOf([action, namespace, ...args, ...flags]);
        objects = await objectsIn(api, namespace);
        outcomes[action as Action] = {
          error,
          objects: objects.filter(({ type }) => type !== 'helm.sh/release.v1'),
        };
        if (error) break;
      }
      for (const { kind, metadata } of objects)
        await api.send('DELETE', `${collectionOf(kind, namespace)}/${metadata.name}`, {
          propagationPolicy: 'Background',
        });
      return outcomes;
    },
    stop(): void {
      for (const watch of watches) watch[Symbol.dispose]();
      server.stop();
      rmSync(home, { recursive: true, force: true });
    },
  };
}
