// Expiry and revocation of certificates and credentials, on a manual clock.
import { createPublicKey, X509Certificate } from 'node:crypto';
import { credentialKey, credentialRecord } from '../../../actors/access/credentials.ts';
import { memberKey, memberRecord } from '../../../actors/cluster/joining/member.ts';
import { issueTimeAfter, withCertificatesRevoked } from '../../../actors/cluster/joining/revocation.ts';
import { writePlainRecord } from '../../../actors/runtime/index.ts';
import { issueApiCertificates } from '../../../daemon/gateway/certificates.ts';
import { clientCheck } from '../../../daemon/gateway/renewer.ts';
import { signClientKey } from '../../../daemon/nats-server/certificate.ts';
import { REQUESTED_BACKDATE_MS } from '../../../daemon/nats-server/pem.ts';
import { certificateWarnings, credentialWarnings } from '../../../daemon/rotation/expiry.ts';
import { startGateway } from '../../../gateway/index.ts';
import { startCluster } from '../../../library/cluster.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { silentTrace, systemClock, systemRandom } from '../../../messaging/system/index.ts';
import { https } from '../../support/key-rotation.ts';

const DAY_MS = 86_400_000;
const START = Math.floor(Date.now() / 1_000) * 1_000;
const day = (days: number) => START + days * DAY_MS;

test('a client is warned before its certificate expires, and then its watch ends and it is refused', async () => {
  const cluster = await startCluster({ nodes: 0 });
  const { authority, server, administrator } = await issueApiCertificates('secret', 'dev', [], START);
  let now = START;
  const tls = {
    ...server,
    clientAuthority: authority,
    checkClient: clientCheck(authority, [], { now: () => now }),
  };
  const ports = { clock: systemClock(), random: systemRandom(), trace: silentTrace };
  const gateway = await startGateway({ ...ports, client: cluster, address: '127.0.0.1', port: 0, tls });
  const login = {
    server: gateway.url,
    ca: authority,
    cert: administrator.certificate,
    key: administrator.key,
  };
  try {
    now = day(291);
    expect(await https(login, '/version')).toMatchObject({ status: 200, warning: undefined });
    now = day(293);
    const watch = await https(login, '/api/v1/namespaces?watch=1');
    expect(watch).toMatchObject({
      status: 200,
      warning: expect.stringContaining('your client certificate expires at'),
    });
    now = day(365);
    gateway.renew(tls);
    await watch.ended;
    expect((await https(login, '/version')).status).toBe(401);
  } finally {
    await gateway.close();
    await cluster.close();
  }
});

test('each revocation covers the certificates issued so far and none after it, even within one second', async () => {
  let record: ReturnType<typeof withCertificatesRevoked> | undefined;
  const revoked = () => record?.object.spec?.certificates ?? [];
  const now = START + 100;
  for (let round = 0; round < 3; round += 1) {
    const issued = await issueApiCertificates('secret', 'dev', [], issueTimeAfter(revoked(), now));
    const der = new X509Certificate(issued.administrator.certificate).raw;
    const isRefused = () => clientCheck(issued.authority, revoked(), { now: () => now })(der).isRefused;
    record = withCertificatesRevoked(record, 'alice', now);
    expect(isRefused()).toBe(false);
    record = withCertificatesRevoked(record, 'admin', now);
    expect(isRefused()).toBe(true);
  }
  expect(withCertificatesRevoked(record, 'bob', day(367)).object.spec!.certificates).toHaveLength(1);
});

test.each([
  ['jane', []],
  ['jane', ['dev', 'ops']],
  ['admin', ['not-system:masters']],
])(
  'a revocation covers the certificate that %s of %j has just requested, but not the next',
  async (name, groups) => {
    const { authority, signer, administrator } = await issueApiCertificates('secret', 'dev', [], START);
    const revoked = withCertificatesRevoked(undefined, name, START).object.spec!.certificates!;
    const check = clientCheck(authority, revoked, { now: () => START });
    const isRefused = async (now: number) => {
      const request = { name, groups, now, validForMs: DAY_MS, backdateMs: REQUESTED_BACKDATE_MS };
      const pem = await signClientKey(signer, request, createPublicKey(administrator.key));
      return check(new X509Certificate(pem).raw).isRefused;
    };
    expect(await isRefused(START)).toBe(true);
    expect(await isRefused(issueTimeAfter(revoked, START))).toBe(false);
  },
);

test('the NATS authority is reported 90 days ahead, and a server certificate once its renewal is overdue', () => {
  const natsCa = { issuedAt: START, expiresAt: day(3_650) };
  const found = (holder: object, days: number) =>
    certificateWarnings([{ host: 'h1', ...holder }], day(days)).map((check) => check.found);
  expect(found({ natsCa }, 3_559)).toEqual([]);
  expect(found({ natsCa }, 3_561)).toEqual([
    expect.stringContaining('the NATS certificate authority expires at'),
  ]);
  expect(found({ natsCa }, 3_650)).toEqual([expect.stringContaining('expired at')]);
  const serverCertificate = { issuedAt: START, expiresAt: day(90) };
  expect([found({ serverCertificate }, 62).length, found({ serverCertificate }, 73).length]).toEqual([0, 1]);
});

test('a machine that has not renewed is reported, and so is a user without a newer credential', async () => {
  const cluster = await startCluster({ nodes: 0 });
  try {
    const bucket = await cluster.hosts[0]!.kernel.world.store.bucket(bucketsOf('dev').objects);
    const node = {
      role: 'node',
      name: 'n2',
      publicKey: 'U',
      expiresAt: day(30),
      credentialMs: 30 * DAY_MS,
    } as const;
    await writePlainRecord(bucket, memberKey('node', 'n2'), memberRecord(node, START), 0);
    const issue = (id: string, username: string, days: number) => {
      const credential = { id, username, groups: [], issuedAt: START, expiresAt: day(days) };
      return writePlainRecord(bucket, credentialKey(id), credentialRecord(credential), 0);
    };
    await Promise.all([issue('a', 'alice', 30), issue('b', 'bob', 30), issue('c', 'bob', 300)]);
    const names = async (days: number) =>
      (await credentialWarnings(bucket, day(days))).map(({ found }) => /"(.+)"/.exec(found)![1]);
    expect([await names(23), await names(25), await names(31), await names(38)]).toEqual([
      [],
      ['n2', 'alice'],
      ['n2'],
      [],
    ]);
  } finally {
    await cluster.close();
  }
});
