// Requests whose audit events are compared with kube-apiserver's, under one policy that uses every kind of rule.
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import type { Endpoint } from '../../../bench/versus/api.ts';
import { bindingOf, roleOf, rule } from '../rbac.ts';
import { until } from '../real-cluster.ts';

export const AUDIT_POLICY = `
apiVersion: audit.k8s.io/v1
kind: Policy
omitManagedFields: true
rules:
  - { level: None, namespaces: [diff] }
  - { level: None, users: [system:apiserver] }
  - { level: None, verbs: [get], resources: [{ resources: [configmaps], resourceNames: [quiet] }] }
  - { level: None, nonResourceURLs: ["/openapi/*"] }
  - { level: Request, nonResourceURLs: [/version], omitStages: [RequestReceived] }
  - { level: Request, userGroups: [system:serviceaccounts] }
  - { level: RequestResponse, namespaces: [""], resources: [{ group: rbac.authorization.k8s.io }] }
  - { level: RequestResponse, resources: [{ group: apps, resources: ["*/scale"] }], omitManagedFields: false }
  - { level: Request, resources: [{ resources: ["pods/*"] }], omitStages: [RequestReceived] }
  - { level: RequestResponse, namespaces: [audit], resources: [{ resources: [configmaps, secrets] }] }
  - { level: Metadata }
`;

interface Step {
  readonly line: string;
  readonly body?: object;
  /** `Bearer TOKEN` stands for the ServiceAccount's token. With an Authorization header, no certificate is sent. */
  readonly headers?: Record<string, string>;
}

const IN = '/api/v1/namespaces/audit';
const RBAC = '/apis/rbac.authorization.k8s.io/v1';
const WEB = '/apis/apps/v1/namespaces/audit/deployments';
const ROBOT = { authorization: 'Bearer TOKEN' };
const typed = (type: string) => ({ 'content-type': `application/${type}` });
const core = (kind: string, name: string, rest: object = {}) => ({
  apiVersion: 'v1',
  kind,
  metadata: { name },
  ...rest,
});
const template = {
  metadata: { labels: { app: 'web' } },
  spec: { containers: [{ name: 'main', image: 'web' }] },
};
const robot = [{ kind: 'ServiceAccount', name: 'robot', namespace: 'audit' }];
const robotRules = [rule('list', 'configmaps'), rule('impersonate', 'users', '', 'bob')];

const STEPS: Record<string, Step> = {
  namespace: { line: 'POST /api/v1/namespaces', body: core('Namespace', 'audit') },
  'get-namespace': { line: `GET ${IN}` },
  account: { line: `POST ${IN}/serviceaccounts`, body: core('ServiceAccount', 'robot') },
  token: {
    line: `POST ${IN}/serviceaccounts/robot/token`,
    body: { apiVersion: 'authentication.k8s.io/v1', kind: 'TokenRequest', spec: {} },
  },
  role: { line: `POST ${RBAC}/clusterroles`, body: roleOf('robot', robotRules) },
  binding: {
    line: `POST ${RBAC}/clusterrolebindings`,
    body: { ...bindingOf('robot', 'ClusterRole/robot'), subjects: robot },
  },
  'namespaced-role': {
    line: `POST ${RBAC}/namespaces/audit/roles`,
    body: roleOf('reader', [rule('get', 'pods')], 'audit'),
  },
  create: {
    line: `POST ${IN}/configmaps?fieldManager=spec`,
    body: core('ConfigMap', 'a', { data: { x: '1' } }),
  },
  'create-again': { line: `POST ${IN}/configmaps`, body: core('ConfigMap', 'a') },
  'dry-run': { line: `POST ${IN}/configmaps?dryRun=All`, body: core('ConfigMap', 'b') },
  invalid: { line: `POST ${IN}/configmaps`, body: core('ConfigMap', 'c', { data: { 'a b': '1' } }) },
  get: {
    line: `GET ${IN}/configmaps/a`,
    headers: { 'x-forwarded-for': '192.0.2.1, 192.0.2.2', 'x-real-ip': '192.0.2.3' },
  },
  'not-found': { line: `GET ${IN}/configmaps/missing` },
  'level-none': { line: `GET ${IN}/configmaps/quiet` },
  list: { line: `GET ${IN}/configmaps?fieldSelector=metadata.name%3Da&limit=5` },
  update: { line: `PUT ${IN}/configmaps/a`, body: core('ConfigMap', 'a', { data: { x: '2' } }) },
  patch: { line: `PATCH ${IN}/configmaps/a`, body: { data: { y: '3' } }, headers: typed('merge-patch+json') },
  'json-patch': {
    line: `PATCH ${IN}/configmaps/a`,
    body: [{ op: 'remove', path: '/data/y' }],
    headers: typed('json-patch+json'),
  },
  apply: {
    line: `PATCH ${IN}/configmaps/d?fieldManager=spec`,
    body: core('ConfigMap', 'd'),
    headers: typed('apply-patch+yaml'),
  },
  watch: { line: `GET ${IN}/configmaps?watch=true&timeoutSeconds=1` },
  delete: {
    line: `DELETE ${IN}/configmaps/a`,
    body: { apiVersion: 'v1', kind: 'DeleteOptions', propagationPolicy: 'Background' },
  },
  'delete-collection': { line: `DELETE ${IN}/serviceaccounts?labelSelector=none` },
  deployment: {
    line: `POST ${WEB}`,
    body: {
      ...core('Deployment', 'web', { spec: { selector: { matchLabels: { app: 'web' } }, template } }),
      apiVersion: 'apps/v1',
    },
  },
  scale: {
    line: `PATCH ${WEB}/web/scale`,
    body: { spec: { replicas: 2 } },
    headers: typed('merge-patch+json'),
  },
  pods: { line: 'GET /api/v1/pods?labelSelector=none' },
  log: { line: `GET ${IN}/pods/missing/log?follow=true` },
  exec: {
    line: `POST ${IN}/pods/missing/exec?command=ls&stdout=true`,
    headers: { connection: 'Upgrade', upgrade: 'SPDY/3.1', 'x-stream-protocol-version': 'v4.channel.k8s.io' },
  },
  secret: { line: `POST ${IN}/secrets`, body: core('Secret', 'key', { stringData: { key: 'value' } }) },
  version: { line: 'GET /version' },
  discovery: { line: 'GET /apis/apps/v1' },
  'url-prefix': { line: 'GET /openapi/v3' },
  'token-allowed': { line: `GET ${IN}/configmaps?labelSelector=none`, headers: ROBOT },
  'token-refused': { line: `POST ${IN}/configmaps`, body: core('ConfigMap', 'e'), headers: ROBOT },
  'watch-refused': { line: `GET ${IN}/pods?watch=1`, headers: ROBOT },
  'invalid-token': { line: `GET ${IN}/pods`, headers: { authorization: 'Bearer invalid' } },
  impersonation: {
    line: `GET ${IN}/serviceaccounts/robot`,
    headers: { 'impersonate-user': 'bob', 'impersonate-group': 'system:masters' },
  },
  'impersonated-refused': { line: `GET ${IN}/configmaps/d`, headers: { 'impersonate-user': 'bob' } },
  'token-impersonates': { line: `GET ${IN}/configmaps`, headers: { ...ROBOT, 'impersonate-user': 'bob' } },
  'impersonation-refused': { line: `GET ${IN}/configmaps`, headers: { ...ROBOT, 'impersonate-user': 'eve' } },
};

function send(
  { port, ca, cert, key }: Endpoint,
  id: string,
  { line, body, headers = {} }: Step,
  token: string,
) {
  const [method, path] = line.split(' ');
  const text = body ? JSON.stringify(body) : '';
  const credentials = headers.authorization
    ? { authorization: headers.authorization.replace('TOKEN', token) }
    : {};
  const all = {
    ...typed('json'),
    'content-length': text.length,
    'user-agent': 'spec/1',
    'audit-id': id,
    ...headers,
    ...credentials,
  };
  const tls = headers.authorization ? { ca } : { ca, cert, key };
  return new Promise<{ code: number; text: string }>((resolve, reject) => {
    request(
      { host: '127.0.0.1', port, method, path, headers: all, agent: false, ...tls },
      async (response) => {
        resolve({
          code: response.statusCode!,
          text: (await response.setEncoding('utf8').toArray()).join(''),
        });
      },
    )
      .on('error', reject)
      .end(text);
  });
}

export type AuditTranscript = Record<string, any[]>;

/** Sends the requests, and returns the events of each without the values that differ between runs. */
export async function auditTranscript(endpoint: Endpoint, logFile: string): Promise<AuditTranscript> {
  let token = '';
  for (const [id, step] of Object.entries(STEPS)) {
    // kube-apiserver authorizes from a cache.
    if (id === 'token-allowed')
      await until(
        'the binding applies',
        async () => (await send(endpoint, 'wait', step, token)).code === 200 || undefined,
      );
    const { text } = await send(endpoint, id, step, token);
    if (id === 'token') token = JSON.parse(text).status.token;
  }
  const events = await until('the last event is written', () => {
    const all = readFileSync(logFile, 'utf8')
      .split('\n')
      .slice(0, -1)
      .map((line) => JSON.parse(line));
    return all.some(
      ({ auditID, stage }) => auditID === Object.keys(STEPS).at(-1) && stage === 'ResponseComplete',
    )
      ? all
      : undefined;
  });
  return Object.fromEntries(
    Object.keys(STEPS).map((id) => [id, events.filter(({ auditID }) => auditID === id).map(comparable)]),
  );
}

function comparable({ user, requestObject, responseObject, annotations = {}, ...event }: any): object {
  const format = (time: string) => time.replace(/\d/g, '0');
  // Defaults and generated metadata are the subject of the other comparison.
  const outline = (body: any) =>
    Array.isArray(body)
      ? body
      : body && {
          kind: body.kind,
          name: body.metadata?.name,
          data: body.data,
          hasManagedFields: !!body.metadata?.managedFields,
        };
  if (event.responseStatus?.details?.uid) event.responseStatus.details.uid = 'uid';
  return {
    ...event,
    user: { username: user.username, groups: user.groups },
    requestObject: outline(requestObject),
    responseObject: outline(responseObject),
    requestReceivedTimestamp: format(event.requestReceivedTimestamp),
    stageTimestamp: format(event.stageTimestamp),
    decision: annotations['authorization.k8s.io/decision'],
    reason: annotations['authorization.k8s.io/reason']?.split(' to ')[0],
  };
}

/** Changes kube-apiserver's events by the differences that docs/reference/kubernetes-differences.md lists. */
export function knownAuditDifferences(given: AuditTranscript): AuditTranscript {
  const events = JSON.parse(JSON.stringify(given)) as AuditTranscript;
  for (const event of events.secret!)
    Object.assign(event, { level: 'Metadata', requestObject: undefined, responseObject: undefined });
  Object.assign(events['impersonation-refused']!.at(-1), { decision: 'forbid', reason: '' });
  events['invalid-token']!.at(-1).responseStatus.message = 'invalid bearer token';
  return events;
}
