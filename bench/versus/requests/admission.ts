// Writes that pass a webhook, an admission policy or a quota.
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { issueApiCertificates } from '../../../daemon/gateway/certificates.ts';
import { bodyOf, type Item } from '../api.ts';
import { untilAccepted } from '../side.ts';
import { configMap, unscheduledPod } from './objects.ts';
import { expectEqual, type Operation, type Row, type Scope } from './row.ts';

const ADMISSION = '/apis/admissionregistration.k8s.io/v1';
const RULES = [
  { apiGroups: [''], apiVersions: ['v1'], operations: ['CREATE', 'UPDATE'], resources: ['configmaps'] },
];
const EXPRESSIONS = [
  "object.metadata.name != 'bad'",
  "!has(object.metadata.labels) || object.metadata.labels.all(key, key.matches('^[a-z]+$'))",
];

function ownNamespace({ namespace }: Scope): object {
  return { matchLabels: { 'kubernetes.io/metadata.name': namespace } };
}

/** Creates one object of each kind, waits until a bad ConfigMap is refused, and returns the update of a good one. */
async function admittedUpdate(scope: Scope, byPlural: Readonly<Record<string, object>>): Promise<Operation> {
  const { api } = scope;
  const path = scope.path('configmaps');
  for (const [plural, object] of Object.entries(byPlural)) {
    await api.send('POST', `${ADMISSION}/${plural}`, { metadata: { name: 'bench' }, ...object });
    scope.defer(() => api.send('DELETE', `${ADMISSION}/${plural}/bench`));
  }
  await untilAccepted(async () => {
    const response = await api.exchange('POST', `${path}?dryRun=All`, 'json', configMap('bad'));
    expectEqual('a bad object is denied', (await bodyOf(response)).includes('denied'), true);
  });
  await api.send('POST', path, configMap('one'));
  return scope.request('PUT', `${path}/one`, () => configMap('one'));
}

/** Serves a webhook that denies the name `bad`, and resolves to its `clientConfig`. */
async function serveWebhook(scope: Scope): Promise<object> {
  const { authority, server: own } = await issueApiCertificates(
    randomUUID(),
    'hook',
    ['127.0.0.1'],
    Date.now(),
  );
  const server = createServer({ cert: own.certificate, key: own.key }, async (incoming, outgoing) => {
    const { request } = (await json(incoming)) as { request: { uid: string; object: Item } };
    const response = { uid: request.uid, allowed: request.object.metadata.name !== 'bad' };
    outgoing.setHeader('content-type', 'application/json');
    outgoing.end(JSON.stringify({ apiVersion: 'admission.k8s.io/v1', kind: 'AdmissionReview', response }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  scope.defer(() => server.close());
  return { url: `https://127.0.0.1:${(server.address() as AddressInfo).port}/`, caBundle: btoa(authority) };
}

async function createUnderQuota(scope: Scope): Promise<Operation> {
  const { api } = scope;
  const quotas = scope.path('resourcequotas');
  const hard = { pods: '100000', 'requests.cpu': '10000' };
  await api.send('POST', quotas, { metadata: { name: 'all' }, spec: { hard } });
  await untilAccepted(async () => {
    const { status } = await scope.json<{ status?: { used?: { pods?: string } } }>('GET', `${quotas}/all`);
    expectEqual('used pods', status?.used?.pods, '0');
  });
  scope.defer(() => api.send('DELETE', quotas));
  scope.defer(() => api.send('DELETE', scope.path('pods')));
  const send = scope.request('POST', scope.path('pods'), unscheduledPod);
  // kube-apiserver returns a conflict when it loses too many races for the quota's status.
  const create: Operation = () =>
    send().catch((error: { statusCode?: number }) =>
      error.statusCode === 409 ? create() : Promise.reject(error),
    );
  return create;
}

export const ADMISSION_ROWS: readonly Row[] = [
  {
    name: 'webhook-update',
    count: 250,
    async prepare(scope) {
      const webhook = {
        name: 'check.bench.example',
        clientConfig: await serveWebhook(scope),
        rules: RULES,
        namespaceSelector: ownNamespace(scope),
        sideEffects: 'None',
        admissionReviewVersions: ['v1'],
      };
      return admittedUpdate(scope, { validatingwebhookconfigurations: { webhooks: [webhook] } });
    },
  },
  {
    name: 'policy-update',
    count: 300,
    prepare(scope) {
      const matchConstraints = { resourceRules: RULES, namespaceSelector: ownNamespace(scope) };
      const validations = EXPRESSIONS.map((expression) => ({ expression }));
      return admittedUpdate(scope, {
        validatingadmissionpolicies: { spec: { matchConstraints, validations } },
        validatingadmissionpolicybindings: { spec: { policyName: 'bench', validationActions: ['Deny'] } },
      });
    },
  },
  { name: 'quota-create', count: 120, prepare: createUnderQuota },
  { name: 'quota-create-16', count: 300, inFlight: 16, prepare: createUnderQuota },
];
