// Pod Security Admission through the API, and each check of the standards.
import { violationsOf } from '../../../actors/admission/pod-security/standard.ts';
import { clusterPerSpec, deployment, eventMessages, pod } from '../../support/policy-cluster.ts';

const PRIVILEGED = { securityContext: { privileged: true } };
const DETAIL = 'privileged (container "main" must not set securityContext.privileged=true)';
const HARDENED = {
  allowPrivilegeEscalation: false,
  capabilities: { drop: ['ALL'] },
  runAsNonRoot: true,
  seccompProfile: { type: 'RuntimeDefault' },
};

describe('admission', () => {
  const spec = clusterPerSpec();
  const label = (mode: string, value: string) =>
    spec.cluster.patch('namespaces', 'default', {
      metadata: { labels: { [`pod-security.kubernetes.io/${mode}`]: value } },
    });

  test('enforce=restricted rejects a privileged pod and admits a hardened one', async () => {
    await label('enforce', 'restricted');
    await expect(spec.cluster.create(pod('bad', PRIVILEGED))).rejects.toMatchObject({
      code: 'FORBIDDEN',
      message: [
        `pods "bad" is forbidden: violates PodSecurity "restricted:latest": ${DETAIL}`,
        'allowPrivilegeEscalation != false (container "main" must set securityContext.allowPrivilegeEscalation=false)',
        'unrestricted capabilities (container "main" must set securityContext.capabilities.drop=["ALL"])',
        'runAsNonRoot != true (pod or container "main" must set securityContext.runAsNonRoot=true)',
        'seccompProfile (pod or container "main" must set securityContext.seccompProfile.type to ' +
          '"RuntimeDefault" or "Localhost")',
      ].join(', '),
    });
    await spec.cluster.create(pod('good', { securityContext: HARDENED }));
    expect(spec.warnings).toEqual([]);
  });

  test('a workload gets a warning, and its pods are rejected until the level allows them', async () => {
    const { cluster } = spec;
    await label('enforce', 'baseline');
    await cluster.create(deployment(1, PRIVILEGED));
    expect(spec.warnings).toEqual([`would violate PodSecurity "baseline:latest": ${DETAIL}`]);
    await cluster.advance('2s');
    expect((await cluster.list('pods')).items).toEqual([]);
    expect(await eventMessages(cluster, 'FailedCreate')).toContainEqual(expect.stringContaining(DETAIL));
    await label('enforce', 'privileged');
    await cluster.advance('20s');
    expect((await cluster.list('pods')).items).toHaveLength(1);
  });

  test('warn and audit admit the pod', async () => {
    await label('warn', 'baseline');
    await label('audit', 'baseline');
    await label('audit-version', 'v1.25');
    await spec.cluster.create(pod('bad', PRIVILEGED));
    await spec.cluster.advance('1s');
    expect(spec.warnings).toEqual([`would violate PodSecurity "baseline:latest": ${DETAIL}`]);
    expect(await eventMessages(spec.cluster, 'PodSecurityAudit')).toEqual([
      `would violate PodSecurity "baseline:v1.25": ${DETAIL}`,
    ]);
  });

  test('labelling a namespace lists the existing violations; those pods can still be labelled', async () => {
    for (const name of ['b', 'a']) await spec.cluster.create(pod(name, PRIVILEGED));
    await expect(label('enforce', 'strict')).rejects.toThrow(
      'must be one of privileged, baseline, restricted',
    );
    await expect(label('warn-version', '1.30')).rejects.toThrow('must be "latest" or "v1.x"');
    await label('enforce', 'baseline');
    await spec.cluster.patch('pods', 'a', { metadata: { labels: { still: 'here' } } });
    expect(spec.warnings).toEqual([
      'existing pods in namespace "default" violate the new PodSecurity enforce level "baseline:latest"',
      'a (and 1 other pod): privileged',
    ]);
  });
});

const reasons = (object: object, level: string, version = 'latest') =>
  violationsOf(object, { level, version }).map(([reason]) => reason);

test.each<[string, string, object, object?]>([
  ['baseline', 'forbidden AppArmor profile', { appArmorProfile: { type: 'Unconfined' } }],
  ['baseline', 'non-default capabilities', { capabilities: { add: ['NET_RAW'] } }],
  ['baseline', 'host namespaces', {}, { hostPID: true }],
  ['baseline', 'hostPath volumes', {}, { volumes: [{ name: 'v', hostPath: { path: '/' } }] }],
  ['baseline', 'hostPort', {}, { initContainers: [{ name: 'i', ports: [{ hostPort: 80 }] }] }],
  ['baseline', 'privileged', {}, { ephemeralContainers: [{ name: 'e', ...PRIVILEGED }] }],
  ['baseline', 'procMount', { procMount: 'Unmasked' }],
  ['baseline', 'seLinuxOptions', { seLinuxOptions: { role: 'r' } }],
  ['baseline', 'seccompProfile', {}, { securityContext: { seccompProfile: { type: 'Unconfined' } } }],
  ['baseline', 'hostProcess', { windowsOptions: { hostProcess: true } }],
  ['restricted', 'unrestricted capabilities', { capabilities: { drop: ['ALL'], add: ['CHOWN'] } }],
  ['restricted', 'restricted volume types', {}, { volumes: [{ name: 'v', nfs: {} }] }],
  ['restricted', 'runAsNonRoot != true', {}, { securityContext: { runAsNonRoot: false } }],
  ['restricted', 'runAsUser=0', { runAsUser: 0 }],
])('%s forbids %s', (...[level, reason, context, spec]) => {
  const object = pod('p', { securityContext: { ...HARDENED, ...context } }, spec);
  expect(reasons(object, level)).toEqual([reason]);
  expect(reasons(object, level === 'baseline' ? 'privileged' : 'baseline')).toEqual([]);
});

test('a version selects the checks of its release', () => {
  const object = pod(
    'p',
    { livenessProbe: { tcpSocket: { host: 'other' } } },
    { securityContext: { sysctls: [{ name: 'net.ipv4.tcp_rmem' }] } },
  );
  expect(['v1.31', 'v1.32', 'v1.34'].map((version) => reasons(object, 'baseline', version))).toEqual([
    ['forbidden sysctls'],
    [],
    ['probe or lifecycle host'],
  ]);
  expect(reasons(pod('p'), 'restricted', 'v1.7')).toEqual(['runAsNonRoot != true']);
});
