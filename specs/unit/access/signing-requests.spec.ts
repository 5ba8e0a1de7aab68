// CertificateSigningRequests through the real gateway and signer, and the OpenID discovery of token keys.
import 'reflect-metadata';
import { KeyObject, pbkdf2, webcrypto, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { text } from 'node:stream/consumers';
import { Pkcs10CertificateRequestGenerator } from '@peculiar/x509';
import { createLocalJWKSet, jwtVerify } from 'jose';
import { parse } from 'yaml';
import { revokeCertificates } from '../../../daemon/rotation/revocation.ts';
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { CLIENT_SIGNER } from '../../../schemas/access/signing-request.ts';
import { until } from '../../support/real-cluster.ts';

let cluster: Cluster;
let config: any;
beforeAll(async () => {
  cluster = await startCluster({ nodes: 0, api: true });
  config = parse(readFileSync(cluster.kubeconfigPath, 'utf8'));
});
afterAll(() => cluster.close());

const CSRS = '/apis/certificates.k8s.io/v1/certificatesigningrequests';
const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const APPROVED = { status: { conditions: [{ type: 'Approved', status: 'True' }] } };
const decoded = (value: string) => Buffer.from(value, 'base64').toString();

/** Sends a request as the administrator, unless `as` has other credentials. Resolves to the body. */
function send(
  method: string,
  path: string,
  body?: object,
  as: { headers?: object; cert?: string; key?: string } = {},
) {
  const [{ cluster: target }, { user }] = [config.clusters[0], config.users[0]];
  const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json';
  const options = {
    method,
    agent: false,
    ca: decoded(target['certificate-authority-data']),
    cert: decoded(user['client-certificate-data']),
    key: decoded(user['client-key-data']),
    ...as,
    headers: { 'content-type': type, ...as.headers },
  };
  return new Promise<any>((resolve, reject) => {
    request(target.server + path, options, (response) => resolve(text(response).then(JSON.parse)))
      .on('error', reject)
      .end(body && JSON.stringify(body));
  });
}

async function newRequest(name: string, subject: string, fields: object = {}) {
  const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
  const pem = await Pkcs10CertificateRequestGenerator.create({
    name: subject,
    keys,
    signingAlgorithm: ALGORITHM,
  });
  const spec = {
    request: btoa(pem.toString('pem')),
    signerName: CLIENT_SIGNER,
    usages: ['client auth'],
    ...fields,
  };
  const key = KeyObject.from(keys.privateKey).export({ type: 'pkcs8', format: 'pem' }) as string;
  const object = {
    apiVersion: 'certificates.k8s.io/v1',
    kind: 'CertificateSigningRequest',
    metadata: { name },
    spec,
  };
  return { key, object };
}

async function approve(name: string): Promise<any> {
  await send('PATCH', `${CSRS}/${name}/approval`, APPROVED);
  return until('the signer has answered', async () => {
    const { status } = await send('GET', `${CSRS}/${name}`);
    return status.certificate || status.conditions.length > 1 ? status : undefined;
  });
}

test('an approved certificate authenticates as its subject, and has no permissions of its own', async () => {
  const username = 'jane'.repeat(20);
  const fields = { expirationSeconds: 3_600, username: 'forged', uid: 'forged' };
  const { key, object } = await newRequest('jane', `CN=${username}, O=dev, O=qa`, fields);
  const { spec } = await send('POST', CSRS, object);
  expect([spec.username, spec.uid]).toEqual(['admin', undefined]);
  const cert = decoded((await approve('jane')).certificate);
  expect(Date.parse(new X509Certificate(cert).validTo)).toBeLessThanOrEqual(Date.now() + 3_600_000);
  const { validFrom, validTo } = new X509Certificate(cert);
  expect(Date.parse(validTo) - Date.parse(validFrom)).toBeLessThanOrEqual(3_600_000 + 5 * 60_000);
  const review = await send('POST', '/apis/authentication.k8s.io/v1/selfsubjectreviews', {}, { cert, key });
  expect(review.status.userInfo).toEqual({ username, groups: ['dev', 'qa', 'system:authenticated'] });
  expect((await send('GET', '/api/v1/pods', undefined, { cert, key })).code).toBe(403);
  const replaced = await send('PATCH', `${CSRS}/jane/status`, { status: { certificate: null } });
  expect(replaced.message).toContain('may not modify existing certificate');
});

test('an embedded cluster refuses a certificate once it is revoked', async () => {
  const { key, object } = await newRequest('leaver', 'CN=leaver');
  await send('POST', CSRS, object);
  const cert = decoded((await approve('leaver')).certificate);
  const codeOfList = async () => (await send('GET', '/api/v1/pods', undefined, { cert, key })).code;
  expect(await codeOfList()).toBe(403);
  const { world } = cluster.hosts[0]!.kernel;
  await revokeCertificates({ world, context: { cluster: 'dev' } } as never, 'leaver');
  await until('the certificate is refused', async () => (await codeOfList()) === 401 || undefined);
  expect((await send('GET', '/api/v1/pods')).items).toEqual([]);
});

test('rejects a request for system:masters or with bad content, and fails one for a server', async () => {
  const create = async (subject: string, fields = {}) =>
    send('POST', CSRS, (await newRequest('bad', subject, fields)).object);
  expect((await create('CN=eve, O=system:masters')).message).toContain('system:masters group is not allowed');
  expect((await create('CN=eve', { request: btoa('text') })).message).toContain(
    'must be CERTIFICATE REQUEST',
  );
  expect((await create('CN=eve', { signerName: 'mine' })).message).toContain('fully qualified domain');
  await create('CN=eve', { usages: ['client auth', 'server auth'] });
  expect((await approve('bad')).conditions[1]).toMatchObject({
    type: 'Failed',
    message: 'invalid usage for client certificate: server auth',
  });
});

test('approving and signing need a permission on the signer, and their own subresource', async () => {
  await send('POST', CSRS, (await newRequest('own', 'CN=own', { signerName: 'example.com/a' })).object);
  const grant = (name: string, rule: object) =>
    cluster.apply(
      [
        { kind: 'ClusterRole', rules: [{ apiGroups: ['certificates.k8s.io'], ...rule }] },
        {
          kind: 'ClusterRoleBinding',
          roleRef: { kind: 'ClusterRole', name },
          subjects: [{ kind: 'User', name: 'bob' }],
        },
      ]
        .map((one) =>
          JSON.stringify({ apiVersion: 'rbac.authorization.k8s.io/v1', metadata: { name }, ...one }),
        )
        .join('\n---\n'),
    );
  const patch = async (part: string, body: object) =>
    (await send('PATCH', `${CSRS}/own${part}`, body, { headers: { 'Impersonate-User': 'bob' } })).message;
  const resources = ['', '/approval', '/status'].map((part) => `certificatesigningrequests${part}`);
  await grant('write', { verbs: ['patch'], resources });
  expect(await patch('/approval', APPROVED)).toContain('not permitted to approve');
  expect(await patch('/status', APPROVED)).toContain('not permitted to sign');
  expect(await patch('', { spec: { signerName: CLIENT_SIGNER } })).toContain('field is immutable');
  await grant('signers', {
    verbs: ['approve', 'sign'],
    resources: ['signers'],
    resourceNames: ['example.com/*'],
  });
  expect(await patch('/status', APPROVED)).toContain('may not add a condition of type "Approved"');
  expect(await patch('/approval', APPROVED)).toBeUndefined();
  expect(await patch('/approval', { status: { conditions: [] } })).toContain('may not remove');
  expect(await patch('/status', { status: { certificate: btoa('text') } })).toContain(
    'CERTIFICATE PEM block',
  );
});

test('a denied request is deleted after an hour, and a pending one is kept', async () => {
  await using virtual = await startCluster({ nodes: 0, time: 'virtual' });
  for (const name of ['denied', 'pending']) await virtual.create((await newRequest(name, 'CN=a')).object);
  const status = {
    conditions: [
      {
        type: 'Denied',
        status: 'True',
        lastUpdateTime: new Date(virtual.clock.now() - 3_590_000).toISOString(),
      },
    ],
  };
  await virtual.patch('csr', 'denied', { status }, { subresource: 'approval' });
  const names = async () => (await virtual.list('csr')).items.map(({ metadata }) => metadata.name);
  expect(await names()).toEqual(['denied', 'pending']);
  await virtual.advance('15s');
  expect(await names()).toEqual(['pending']);
});

test('virtual time stands still while a signature is made or checked', async () => {
  await using virtual = await startCluster({ nodes: 0, time: 'virtual' });
  const { object } = await newRequest('instant', 'CN=a');
  await virtual.create({ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'bot' } });
  const startedAt = virtual.clock.now();
  // Every thread of the pool is busy, as on a loaded computer.
  const busy = () => Array.from({ length: 4 }, () => pbkdf2('a', 'b', 100_000, 32, 'sha256', () => {}));
  busy();
  await virtual.create(object);
  busy();
  const account = { plural: 'serviceaccounts', namespace: 'default', name: 'bot' };
  await virtual.raw.ask('token', account, { body: { spec: {} } });
  expect(virtual.clock.now() - startedAt).toBeLessThan(100);
});

test('a ServiceAccount verifies its token with the published keys', async () => {
  const account = '/api/v1/namespaces/default/serviceaccounts/default';
  const { token } = (await send('POST', `${account}/token`, { spec: {} })).status;
  const as = { cert: undefined, key: undefined, headers: { authorization: `Bearer ${token}` } };
  const { issuer, jwks_uri } = await send('GET', '/.well-known/openid-configuration', undefined, as);
  const jwks = await send('GET', new URL(jwks_uri).pathname, undefined, as);
  expect(Object.keys(jwks.keys[0]).sort()).toEqual(['alg', 'crv', 'kid', 'kty', 'use', 'x', 'y']);
  const { payload } = await jwtVerify(token, createLocalJWKSet(jwks), { issuer });
  expect(payload.sub).toBe('system:serviceaccount:default:default');
  expect((await send('GET', '/openid/v1/jwks', undefined, { ...as, headers: {} })).code).toBe(401);
});
