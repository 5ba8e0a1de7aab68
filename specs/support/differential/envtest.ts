// Requests that suites for envtest depend on: those of a client library's tests, and those of a controller of Jobs.
import 'reflect-metadata';
import { webcrypto } from 'node:crypto';
import { Pkcs10CertificateRequestGenerator } from '@peculiar/x509';
import type { Api } from '../../../bench/versus/api.ts';
import { untilAccepted } from '../../../bench/versus/side.ts';
import { object, service, template, workload } from '../../sim/support/apps.ts';
import { WIDGET_DEFINITION } from './manifests.ts';

const [CORE, APPS, BATCH, EVENTS, CUSTOM] = [
  'api/v1',
  'apis/apps/v1',
  'apis/batch/v1',
  'apis/events.k8s.io/v1',
  'apis/example.com/v1',
].map((group) => `/${group}/namespaces/suite`);
const FOREGROUND = { propagationPolicy: 'Foreground', gracePeriodSeconds: 0 };
const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
const DEFINITION = {
  ...WIDGET_DEFINITION,
  spec: { ...WIDGET_DEFINITION.spec, versions: [{ name: 'v1', served: true, storage: true, schema }] },
};
const TIME = '2026-01-01T00:00:00Z';
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };

/** `APPLY` is a server-side apply, and `PATCH` a merge patch. `shown` has the paths of the fields to compare. */
type Send = (method: string, path: string, body?: object, ...shown: string[]) => Promise<any>;

const fieldAt = (value: any, [key, ...rest]: string[]): unknown =>
  key === undefined
    ? value
    : key === '*'
      ? value?.map((item: unknown) => fieldAt(item, rest))
      : fieldAt(value?.[key], rest);

/** For each request, its status code, the reason of an error, and the fields that a test would check. */
export async function suiteTranscript(api: Api): Promise<Record<string, unknown>> {
  const lines: [string, unknown][] = [];
  const send: Send = async (method, path, body, ...shown) => {
    const response = await (method === 'APPLY'
      ? api.exchange(
          'PATCH',
          `${path}${path.includes('?') ? '&' : '?'}fieldManager=test`,
          'apply-patch+yaml',
          body,
        )
      : api.exchange(method, path, method === 'PATCH' ? 'merge-patch+json' : 'json', body));
    const value = JSON.parse(Buffer.concat(await response.toArray()).toString());
    const code = response.statusCode!;
    const fields = code < 300 ? shown.map((field) => [field, fieldAt(value, field.split('.'))]) : [];
    const outcome = { code, reason: code < 300 ? undefined : value.reason, ...Object.fromEntries(fields) };
    lines.push([`${lines.length} ${method} ${path.replace(/continue=.*/, 'continue')}`, outcome]);
    return value;
  };
  await api.send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', DEFINITION);
  await untilAccepted(() => api.send('GET', '/apis/example.com/v1/widgets'));
  await send('POST', '/api/v1/namespaces', { metadata: { name: 'suite' } });
  for (const requests of [deployments, subresources, applies, jobs, cleanUp]) await requests(send);
  return Object.fromEntries(lines);
}

async function deployments(send: Send): Promise<void> {
  const [all, web] = [`${APPS}/deployments`, `${APPS}/deployments/web`];
  const created = await send('POST', all, workload('Deployment', 'web', { replicas: 2 }), 'status');
  const { apiVersion, kind, metadata, spec } = created;
  const invalid = { ...created, spec: { ...spec, template: { ...spec.template, spec: {} } } };
  const counted = (replicas: number) => ({
    apiVersion,
    kind,
    metadata: { name: 'web' },
    status: { replicas },
  });
  await send('POST', `${all}?dryRun=All`, invalid);
  await send('POST', `${all}?dryRun=All`, created);
  await send('PUT', `${web}?dryRun=All`, invalid);
  await send('PUT', `${web}/status?dryRun=All`, { ...created, status: { replicas: 9 } }, 'status.replicas');
  await send('APPLY', `${web}/status?dryRun=All`, counted(9), 'status.replicas');
  await send('DELETE', web, { dryRun: ['All'] });
  await send('DELETE', all, { dryRun: ['All'] });
  // The version is still that of the creation, so nothing has written to the object.
  const next = { apiVersion, kind, metadata, spec: { ...spec, replicas: 1 }, status: { replicas: 1 } };
  await send('PUT', `${web}/status`, next, 'spec.replicas', 'status.replicas');
  await send('PUT', web, next);
  await send('APPLY', `${web}/status`, counted(3));
  await send('APPLY', `${web}/status?force=true`, counted(3), 'status.replicas');
  await send('PATCH', `${web}/status`, { metadata: { annotations: { a: 'b' } } }, 'metadata.annotations');
  const scale = (replicas: number) => object('autoscaling/v1', 'Scale', 'web', { replicas });
  await send('PUT', `${web}/scale`, scale(3), 'spec');
  await send('PATCH', `${web}/scale`, { spec: { replicas: 4 } }, 'spec');
  await send('APPLY', `${web}/scale?force=true`, { ...scale(5), metadata: undefined }, 'spec');
  await send('GET', web, undefined, 'spec.replicas', 'status.replicas');
  for (const name of ['a', 'b']) await send('POST', all, workload('Deployment', name, {}));
  const page = await send('GET', `${all}?limit=1`, undefined, 'items.*.metadata.name');
  await send('GET', `${all}?continue=${page.metadata.continue}`, undefined, 'items.*.metadata.name');
  await send('DELETE', all);
  await send('GET', all, undefined, 'items');
}

async function subresources(send: Send): Promise<void> {
  await send('POST', `${CORE}/serviceaccounts`, { metadata: { name: 'app' } });
  await send('POST', `${CORE}/serviceaccounts/app/token`, { spec: {} }, 'kind', 'spec.expirationSeconds');
  await send('DELETE', `${CORE}/serviceaccounts/app`, FOREGROUND, 'metadata.finalizers');

  const pod = (name: string) => ({ ...template(name), metadata: { name } });
  await send('POST', `${CORE}/pods`, { metadata: { name: 'empty' }, spec: {} });
  for (const name of ['evicted', 'bound']) await send('POST', `${CORE}/pods`, pod(name));
  const eviction = { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name: 'evicted' } };
  await send('POST', `${CORE}/pods/evicted/eviction`, eviction, 'kind');
  const binding = { metadata: { name: 'bound' }, target: { name: 'absent' } };
  await send('POST', `${CORE}/pods/bound/binding`, binding, 'kind');
  await send('GET', `${CORE}/pods`, undefined, 'items.*.spec.nodeName');

  const requests = '/apis/certificates.k8s.io/v1/certificatesigningrequests';
  const keys = (await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])) as CryptoKeyPair;
  const pem = await Pkcs10CertificateRequestGenerator.create(
    { name: 'CN=app', keys, signingAlgorithm: ALGORITHM },
    webcrypto as Crypto,
  );
  const spec = {
    signerName: 'example.com/signer',
    request: btoa(pem.toString('pem')),
    usages: ['client auth'],
  };
  const request = await send('POST', requests, { metadata: { name: 'app' }, spec });
  const status = { conditions: [{ type: 'Approved', status: 'True' }] };
  await send('PUT', `${requests}/app/approval`, { ...request, status }, 'status.conditions.*.type');
  await send('DELETE', `${requests}/app`, FOREGROUND, 'metadata.finalizers');
}

async function applies(send: Send): Promise<void> {
  const secret = (fields: object) => ({
    apiVersion: 'v1',
    kind: 'Secret',
    metadata: { name: 'a' },
    ...fields,
  });
  const path = `${CORE}/secrets/a`;
  const first = await send('APPLY', path, secret({ data: { a: 'YQ==' } }), 'data');
  const metadata = { ...first.metadata, managedFields: undefined };
  await send('APPLY', path, { ...first, metadata, data: { b: 'Yg==' } }, 'data');
  await send(
    'APPLY',
    path,
    secret({ metadata: { ...metadata, resourceVersion: '' }, data: { c: '' } }),
    'data',
  );
  await send('APPLY', path, secret({ type: 'example.com/other' }));
  const role = {
    apiVersion: 'rbac.authorization.k8s.io/v1',
    kind: 'ClusterRole',
    metadata: { name: 'myRole' },
  };
  await send('APPLY', '/apis/rbac.authorization.k8s.io/v1/clusterroles/myRole', role, 'metadata.name');
  await send('POST', `${CORE}/configmaps?fieldValidation=Strict`, { metadata: { name: 'a' }, other: 1 });
}

async function jobs(send: Send): Promise<void> {
  const owner = await send(
    'POST',
    `${CUSTOM}/widgets`,
    object('example.com/v1', 'Widget', 'set', { size: 1 }),
  );
  const { apiVersion, kind, metadata } = owner;
  const ownerReferences = [
    { apiVersion, kind, name: 'set', uid: metadata.uid, controller: true, blockOwnerDeletion: true },
  ];
  const owned = (one: { metadata: object }) => ({ ...one, metadata: { ...one.metadata, ownerReferences } });
  await send('POST', `${CORE}/services`, owned(object('v1', 'Service', 'set', { clusterIP: 'None' })));
  await send('POST', `${CORE}/services`, owned(service('web')));
  const spec = { completionMode: 'Indexed', parallelism: 2, completions: 2, suspend: true };
  const pod = template('work', {}, { restartPolicy: 'Never' });
  const conditions = (...types: string[]) => types.map((type) => ({ type, status: 'True' }));
  for (const [name, last] of Object.entries({
    complete: {
      succeeded: 3,
      completionTime: TIME,
      conditions: conditions('SuccessCriteriaMet', 'Complete'),
    },
    failed: { conditions: conditions('FailureTarget', 'Failed') },
  })) {
    const path = `${BATCH}/jobs/${name}`;
    let job = await send(
      'POST',
      `${BATCH}/jobs`,
      owned(object('batch/v1', 'Job', name, { ...spec, template: pod })),
    );
    const setStatus = async (status: object) => {
      job = await send(
        'PUT',
        `${path}/status`,
        { ...job, status },
        'status.active',
        'status.conditions.*.type',
      );
    };
    const resume = async (pool: string) => {
      job.spec.template.spec.nodeSelector = { pool };
      job.spec.template.metadata.annotations = { pool };
      const body = { ...job, spec: { ...job.spec, suspend: false } };
      job = await send('PUT', path, body, 'spec.template.spec.nodeSelector');
    };
    await setStatus({ conditions: conditions('Suspended') });
    await resume('a');
    await setStatus({ active: 2, ready: 2, startTime: TIME });
    job = await send(
      'PATCH',
      path,
      { spec: { parallelism: 3, completions: 3, suspend: true } },
      'spec.completions',
    );
    await setStatus({ conditions: conditions('Suspended') });
    await resume('b');
    await setStatus({ ...last, startTime: TIME });
    job = await send('DELETE', path, { propagationPolicy: 'Foreground' }, 'metadata.finalizers');
    if (name === 'failed') await send('PUT', path, { ...job, metadata: { ...job.metadata, finalizers: [] } });
    await send('GET', path, undefined, 'metadata.finalizers');
  }

  const event = {
    metadata: { name: 'set.1' },
    eventTime: '2026-01-01T00:00:00.000000Z',
    regarding: { apiVersion, kind, name: 'set', namespace: 'suite' },
    reportingController: 'set',
    reportingInstance: 'set-1',
    action: 'Reconciling',
    reason: 'Refused',
    type: 'Warning',
  };
  await send('POST', `${EVENTS}/events`, event);
  const selector = 'regarding.kind=Widget,regarding.name=set,reason=Refused';
  await send('GET', `${EVENTS}/events?fieldSelector=${selector}`, undefined, 'items.*.reason');
}

/** Nothing removes `foregroundDeletion`, so all of these objects stay. */
async function cleanUp(send: Send): Promise<void> {
  const widget = `${CUSTOM}/widgets/set`;
  await send('PATCH', widget, { metadata: { finalizers: ['example.com/hold'] } });
  for (const path of [`${CUSTOM}/widgets`, `${BATCH}/jobs`, `${CORE}/services`]) {
    await send('DELETE', path, { propagationPolicy: 'Foreground' });
    await send('GET', path, undefined, 'items.*.metadata.finalizers', 'items.*.apiVersion', 'items.*.kind');
  }
  await send('PATCH', widget, { metadata: { finalizers: null } });
  await send('GET', widget);
  const namespace = '/api/v1/namespaces/suite';
  await send('DELETE', namespace, { propagationPolicy: 'Foreground' }, 'status.phase', 'metadata.finalizers');
  await send('POST', `${CORE}/configmaps`, { metadata: { name: 'late' } });
  await send('GET', `${BATCH}/jobs`, undefined, 'items.*.metadata.name');

  // A name can be used again as soon as the namespace is finalized.
  for (let round = 0; round < 2; round += 1) {
    await send('POST', '/api/v1/namespaces', { metadata: { name: 'again' } });
    await send('DELETE', '/api/v1/namespaces/again');
    const again = await send('GET', '/api/v1/namespaces/again', undefined, 'spec.finalizers');
    await send('PUT', '/api/v1/namespaces/again/finalize', { ...again, spec: { finalizers: [] } });
    await send('GET', '/api/v1/namespaces/again');
  }
}
