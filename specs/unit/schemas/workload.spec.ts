// The defaults and validation of workloads.
import { isLeft } from 'fp-ts/lib/Either.js';
import type { KubeObject } from '../../../schemas/object.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { validate, validateUpdate } from '../../../schemas/validate.ts';
import { daemonSet, deployment, replicaSet, template } from '../../support/workloads.ts';

const messageOf = (object: KubeObject) => {
  const outcome = validate(object, { strict: true });
  return isLeft(outcome) ? outcome.left.message : 'fine';
};

test('sets the defaults of a Deployment', () => {
  const { replicas: _one, ...spec } = deployment(1).spec!;
  const { object } = orThrow(validate({ ...deployment(1), spec }, { strict: true }));
  expect(object.spec).toMatchObject({
    replicas: 1,
    revisionHistoryLimit: 10,
    progressDeadlineSeconds: 600,
    strategy: { type: 'RollingUpdate', rollingUpdate: { maxSurge: '25%', maxUnavailable: '25%' } },
    template: {
      spec: { restartPolicy: 'Always', dnsPolicy: 'ClusterFirst', containers: [{ resources: {} }] },
    },
  });
  // The default tolerations are added to pods, not to the template.
  expect((object.spec as any).template.spec.tolerations).toBeUndefined();
});

test('does not default host ports in a hostNetwork template, where they would remain after hostNetwork is removed', () => {
  const ports = [{ containerPort: 80 }];
  const containers = [{ name: 'main', image: 'nginx', ports }];
  const { object } = orThrow(
    validate(deployment(1, spec({ containers, hostNetwork: true })), { strict: true }),
  );
  expect((object.spec as any).template.spec.containers[0].ports).toEqual([
    { containerPort: 80, protocol: 'TCP' },
  ]);
});

const rolling = (rollingUpdate: object) => ({ strategy: { type: 'RollingUpdate', rollingUpdate } });
const spec = (more: object) => ({ template: { ...template(), spec: { ...template().spec, ...more } } });

test.each<[string, object, RegExp]>([
  ['no selector', { selector: undefined }, /spec\.selector: Required value/],
  [
    'an empty selector',
    { selector: {} },
    /spec\.selector: Invalid value: {}: empty selector is invalid for deployment/,
  ],
  [
    'a selector that does not match the template',
    { selector: { matchLabels: { app: 'other' } } },
    /spec\.template\.metadata\.labels: Invalid value: {"app":"web"}: `selector` does not match template `labels`/,
  ],
  [
    'negative replicas',
    { replicas: -1 },
    /spec\.replicas: Invalid value: -1: must be greater than or equal to 0/,
  ],
  [
    'restartPolicy Never',
    spec({ restartPolicy: 'Never' }),
    /spec\.template\.spec\.restartPolicy: Unsupported value: "Never": supported values: "Always"/,
  ],
  [
    'an invalid container name',
    spec({ containers: [{ name: 'Main', image: 'nginx' }] }),
    /spec\.template\.spec\.containers\[0\]\.name: Invalid value: "Main"/,
  ],
  [
    'an invalid template annotation',
    { template: { ...template(), metadata: { labels: { app: 'web' }, annotations: { 'a b': 'c' } } } },
    /spec\.template\.annotations: Invalid value: "a b"/,
  ],
  [
    'an ephemeral container',
    spec({ ephemeralContainers: [{ name: 'debug', image: 'busybox' }] }),
    /ephemeralContainers: Forbidden: ephemeral containers not allowed in pod template/,
  ],
  [
    'activeDeadlineSeconds in the template',
    spec({ activeDeadlineSeconds: 5 }),
    /spec\.template\.spec\.activeDeadlineSeconds: Forbidden: activeDeadlineSeconds in ReplicaSet is not Supported/,
  ],
  [
    'maxSurge and maxUnavailable both 0',
    rolling({ maxSurge: 0, maxUnavailable: '0%' }),
    /spec\.strategy\.rollingUpdate\.maxUnavailable: Invalid value: "0%": may not be 0 when `maxSurge` is 0/,
  ],
  [
    'a malformed percentage',
    rolling({ maxSurge: 'half' }),
    /spec\.strategy\.rollingUpdate\.maxSurge: Invalid value: "half": a valid percent string must be/,
  ],
  [
    'maxUnavailable above 100 percent',
    rolling({ maxUnavailable: '101%' }),
    /maxUnavailable: .* must not be greater than 100%/,
  ],
  [
    'Recreate with rollingUpdate',
    { strategy: { type: 'Recreate', rollingUpdate: {} } },
    /spec\.strategy\.rollingUpdate: Forbidden: may not be specified when strategy `type` is 'Recreate'/,
  ],
  [
    'minReadySeconds not below progressDeadlineSeconds',
    { minReadySeconds: 600 },
    /spec\.progressDeadlineSeconds: Invalid value: 600: must be greater than minReadySeconds/,
  ],
])('rejects an invalid Deployment: %s', (_what, more, expected) => {
  expect(messageOf(deployment(1, more))).toMatch(expected);
});

test('a ReplicaSet has the same rules as a Deployment, and the selector of both is immutable', () => {
  expect(messageOf(replicaSet(1))).toBe('fine');
  expect(messageOf(replicaSet(1, { selector: {} }))).toMatch(/empty selector is invalid for deployment/);
  const labels = { app: 'web', tier: 'front' };
  const changed = { selector: { matchLabels: labels }, template: template('nginx', labels) };
  for (const build of [replicaSet, deployment]) {
    const outcome = validateUpdate(build(1), build(1, changed));
    expect(isLeft(outcome) && outcome.left.message).toMatch(/spec\.selector: .*: field is immutable/);
    expect(isLeft(validateUpdate(build(1), build(5)))).toBe(false);
  }
});

const errorAs = (kind: string, more: object) => messageOf({ ...daemonSet(more), kind });

test.each<[string, object, RegExp]>([
  ['DaemonSet', { selector: {} }, /empty selector is invalid for daemonset/],
  [
    'DaemonSet',
    { updateStrategy: { rollingUpdate: { maxSurge: 1, maxUnavailable: 1 } } },
    /rollingUpdate\.maxSurge: Invalid value: 1: may not be set when maxUnavailable is non-zero/,
  ],
  [
    'DaemonSet',
    { updateStrategy: { rollingUpdate: { maxUnavailable: 0 } } },
    /rollingUpdate\.maxUnavailable: Required value: cannot be 0 when maxSurge is 0/,
  ],
  ['StatefulSet', { ordinals: { start: -1 } }, /spec\.ordinals\.start: Invalid value: -1: must be greater/],
  [
    'StatefulSet',
    { updateStrategy: { type: 'OnDelete', rollingUpdate: {} } },
    /rollingUpdate: Invalid value: {}: only allowed for updateStrategy 'RollingUpdate'/,
  ],
])('rejects a %s with %j', (kind, more, expected) => {
  expect(errorAs(kind, more)).toMatch(expected);
});

test("a StatefulSet's containers may mount its claim templates, but not undeclared volumes", () => {
  const containers = [{ name: 'main', image: 'nginx', volumeMounts: [{ name: 'data', mountPath: '/data' }] }];
  const claims = [
    {
      metadata: { name: 'data' },
      spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } },
    },
  ];
  expect(errorAs('StatefulSet', { ...spec({ containers }), volumeClaimTemplates: claims })).toBe('fine');
  expect(errorAs('StatefulSet', spec({ containers }))).toMatch(/volumeMounts\[0\]\.name: Not found: "data"/);
});

test('the StatefulSet fields that determine pod names and claims are immutable', () => {
  const updated = (more: object) => {
    const [before, after] = [{}, more].map(
      (change) => orThrow(validate({ ...daemonSet(change), kind: 'StatefulSet' }, { strict: true })).object,
    );
    const outcome = validateUpdate(before!, after!);
    return isLeft(outcome) ? outcome.left.message : 'fine';
  };
  expect(updated({ replicas: 3, minReadySeconds: 1, ordinals: { start: 1 } })).toBe('fine');
  expect(updated({ serviceName: 'other' })).toMatch(
    /spec: Forbidden: updates to statefulset spec for fields other than 'replicas', .* and 'minReadySeconds' are forbidden/,
  );
});
