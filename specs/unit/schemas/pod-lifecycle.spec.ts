// Validation of restart policies, back-off annotations and hooks, with Kubernetes' messages.
import { isLeft } from 'fp-ts/lib/Either.js';
import { validate } from '../../../schemas/validate.ts';

function validationError(container: object, spec: object = {}, annotations?: object): string {
  const pod = {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'a', namespace: 'default', annotations },
    spec: { containers: [{ name: 'a', image: 'a', ...container }], ...spec },
  };
  const result = validate(pod, { strict: true });
  return isLeft(result) ? result.left.message.replace('Pod "a" is invalid: ', '') : '';
}

const rules = (...values: number[]) => [{ action: 'Restart', exitCodes: { operator: 'In', values } }];
const BASE = 'troupe.dev/restart-backoff-base-seconds';
const MAX = 'troupe.dev/restart-backoff-max-seconds';
const SECONDS = 'must be a number of seconds between 0.1 and 86400';

test.each([
  [{ [BASE]: 'soon' }, `metadata.annotations[${BASE}]: Invalid value: "soon": ${SECONDS}`],
  [{ [MAX]: '0' }, `metadata.annotations[${MAX}]: Invalid value: "0": ${SECONDS}`],
  [{ [BASE]: '' }, `metadata.annotations[${BASE}]: Invalid value: "": ${SECONDS}`],
  [{ [BASE]: '90000' }, `metadata.annotations[${BASE}]: Invalid value: "90000": ${SECONDS}`],
  [
    { [BASE]: '9', [MAX]: '3' },
    `metadata.annotations[${MAX}]: Invalid value: "3": must not be less than ${BASE}`,
  ],
  [{ [BASE]: '0.5', [MAX]: '60' }, ''],
])('validates the back-off annotations %j: %s', (annotations, expected) => {
  expect(validationError({}, {}, annotations)).toBe(expected);
});

test.each([
  [{ restartPolicy: 'Never', restartPolicyRules: rules(42) }, ''],
  [
    { restartPolicyRules: rules(42) },
    'spec.containers[0].restartPolicy: Required value: must specify restartPolicy when restart rules are used',
  ],
  [
    { restartPolicy: 'Never', restartPolicyRules: [{ action: 'Restart' }] },
    'spec.containers[0].restartPolicyRules[0].exitCodes: Required value: must be specified',
  ],
  [
    { restartPolicy: 'Never', restartPolicyRules: rules() },
    'spec.containers[0].restartPolicyRules[0].exitCodes.values: Invalid value: []: at least 1 exit code must be specified',
  ],
  [
    { lifecycle: { preStop: { sleep: { seconds: 31 } } } },
    'spec.containers[0].lifecycle.preStop.sleep.seconds: Invalid value: 31: must be non-negative and less than terminationGracePeriodSeconds (30)',
  ],
  [{ lifecycle: { preStop: { sleep: { seconds: 5 } } } }, ''],
  [
    { readinessProbe: { exec: { command: ['a'] }, terminationGracePeriodSeconds: 5 } },
    'spec.containers[0].readinessProbe.terminationGracePeriodSeconds: Invalid value: 5: must not be set for readinessProbes',
  ],
])('validates restart rules, hooks and probes in %j: %s', (container, expected) => {
  expect(validationError(container)).toBe(expected);
});

test('rejects restart rules on a sidecar, which always restarts', () => {
  const sidecar = { name: 'b', image: 'b', restartPolicy: 'Always', restartPolicyRules: rules(1) };
  expect(validationError({}, { initContainers: [sidecar] })).toBe(
    'spec.initContainers[0].restartPolicyRules: Forbidden: may not be set for sidecar containers',
  );
});
