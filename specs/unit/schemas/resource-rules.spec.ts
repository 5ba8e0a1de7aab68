// Validation of resources and security contexts. Each case has the fields that are added to an otherwise valid Pod, and
// the expected error with its path.
import { isLeft } from 'fp-ts/lib/Either.js';
import { validate } from '../../../schemas/validate.ts';

function validationError(spec: object): string {
  const containers = [{ name: 'a', image: 'a' }];
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec: { containers, ...spec } };
  const result = validate(pod, { strict: true });
  return isLeft(result) ? result.left.message.replace('Pod "web" is invalid: ', '') : 'valid';
}

const withResources = (resources: object) => ({ containers: [{ name: 'a', image: 'a', resources }] });
const at = 'spec.containers[0].resources';

test.each([
  [{ limits: { cpu: '1', memory: '1Gi', 'ephemeral-storage': '1Gi' } }, 'valid'],
  [
    { limits: { 'ephemeral-storage': '1Mi' }, requests: { 'ephemeral-storage': '2Mi' } },
    `${at}.requests: Invalid value: "2Mi": must be less than or equal to ephemeral-storage limit of 1Mi`,
  ],
  [
    { limits: { cpu: '-100m' }, requests: { cpu: '-200m' } },
    `[${at}.limits[cpu]: Invalid value: "-100m": must be greater than or equal to 0, ` +
      `${at}.requests[cpu]: Invalid value: "-200m": must be greater than or equal to 0]`,
  ],
  [
    { limits: { cpu: 'much' } },
    /limits\[cpu\]: Invalid value: "much": quantities must match the regular expression/,
  ],
  [{ requests: { memory: {} } }, /requests\[memory\]: Invalid value/],
  [{ limits: { 'hugepages-2Mi': '4Mi' } }, `${at}: Forbidden: HugePages require cpu or memory`],
  [{ limits: { 'hugepages-2Mi': '4Mi', cpu: '1' } }, 'valid'],
  [
    { limits: { 'hugepages-2Mi': '3Mi', cpu: '1' }, requests: { cpu: '1', 'hugepages-2Mi': '3Mi' } },
    `[${at}.limits[hugepages-2Mi]: Invalid value: "3Mi": 3Mi is not positive integer multiple of hugepages-2Mi, ` +
      `${at}.requests[hugepages-2Mi]: Invalid value: "3Mi": 3Mi is not positive integer multiple of hugepages-2Mi]`,
  ],
  [
    { requests: { 'hugepages-2Mi': '4Mi', cpu: '1' } },
    `${at}.limits: Required value: Limit must be set for non overcommitable resources`,
  ],
  [
    { requests: { 'example.com/gpu': '1' } },
    `${at}.limits: Required value: Limit must be set for non overcommitable resources`,
  ],
  [
    { limits: { 'example.com/gpu': '1500m' } },
    /limits\[example\.com\/gpu\]: Invalid value: "1500m": must be an integer/,
  ],
  [
    { limits: { 'bad name': '1' } },
    /^\[spec\.containers\[0\]\.resources\.limits\[bad name\]: Invalid value: "bad name"/,
  ],
  [{ claims: [{ name: 'gpu' }] }, `${at}.claims[0].name: Not found: "gpu"`],
])('validates the container resources %j', (resources, expected) => {
  const found = validationError(withResources(resources));
  if (typeof expected === 'string') expect(found).toBe(expected);
  else expect(found).toMatch(expected);
});

test("a container's resource claims must be unique and declared by its pod", () => {
  const resourceClaims = [{ name: 'gpu', resourceClaimName: 'one' }];
  const claims = (...names: string[]) => ({
    resourceClaims,
    ...withResources({ claims: names.map((name) => ({ name })) }),
  });
  expect(validationError(claims('gpu'))).toBe('valid');
  expect(validationError(claims('gpu', 'gpu'))).toBe(`${at}.claims[1]: Duplicate value: "gpu"`);
});

test.each([
  [{ resources: { limits: { cpu: '1', memory: '1Gi' } } }, 'valid'],
  [
    { resources: { limits: { 'ephemeral-storage': '1Gi' } } },
    'spec.resources.limits[ephemeral-storage]: Unsupported value: "ephemeral-storage": ' +
      'supported values: "cpu", "hugepages-", "memory"',
  ],
  [
    { resources: { limits: { cpu: '1' }, requests: { cpu: '2' } } },
    'spec.resources.requests: Invalid value: "2": must be less than or equal to cpu limit of 1',
  ],
  [
    { overhead: { cpu: '-1' } },
    'spec.overhead.limits[cpu]: Invalid value: "-1": must be greater than or equal to 0',
  ],
])('validates the pod-level resources %j', (spec, expected) => {
  expect(validationError(spec)).toBe(expected);
});

const inSecurity = (securityContext: object) =>
  validationError({ containers: [{ name: 'a', image: 'a', securityContext }] });
const own = 'spec.containers[0].securityContext';
const RANGE = 'must be between 0 and 2147483647, inclusive';

test.each([
  [{ runAsUser: -1 }, `${own}.runAsUser: Invalid value: -1: ${RANGE}`],
  [{ runAsGroup: 2 ** 31 }, `${own}.runAsGroup: Invalid value: 2147483648: ${RANGE}`],
  [{ runAsUser: 'root' }, `${own}.runAsUser: Invalid value: "root": must be an integer`],
  [
    { seccompProfile: { type: 'Localhost', localhostProfile: '/etc/passwd' } },
    `${own}.seccompProfile.localhostProfile: Invalid value: "/etc/passwd": must be a relative path`,
  ],
  [
    { seccompProfile: { type: 'Localhost', localhostProfile: 'a/../../b' } },
    `${own}.seccompProfile.localhostProfile: Invalid value: "a/../../b": must not contain '..'`,
  ],
  [
    { seccompProfile: { type: 'RuntimeDefault', localhostProfile: 'a' } },
    `${own}.seccompProfile.localhostProfile: Invalid value: "a": can only be set when type is Localhost`,
  ],
  [
    { seccompProfile: { type: 'Strict' } },
    `${own}.seccompProfile.type: Unsupported value: "Strict": supported values: "Localhost", "RuntimeDefault", "Unconfined"`,
  ],
  [
    { allowPrivilegeEscalation: false, capabilities: { add: ['CAP_SYS_ADMIN'] } },
    /cannot set `allowPrivilegeEscalation` to false and `capabilities\.Add` CAP_SYS_ADMIN$/,
  ],
])('validates the container securityContext %j', (securityContext, expected) => {
  const found = inSecurity(securityContext);
  if (typeof expected === 'string') expect(found).toBe(expected);
  else expect(found).toMatch(expected);
});

test.each([
  [
    { supplementalGroups: [1, -2] },
    `spec.securityContext.supplementalGroups[1]: Invalid value: -2: ${RANGE}`,
  ],
  [{ fsGroup: -3 }, `spec.securityContext.fsGroup: Invalid value: -3: ${RANGE}`],
  [
    {
      sysctls: [
        { name: 'a.b', value: '1' },
        { name: 'a.b', value: '2' },
      ],
    },
    'spec.securityContext.sysctls[1].name: Duplicate value: "a.b"',
  ],
  [
    { sysctls: [{ name: 'A B', value: '1' }] },
    /sysctls\[0\]\.name: Invalid value: "A B": must have at most 253/,
  ],
  [{ sysctls: [{ value: '1' }] }, 'spec.securityContext.sysctls[0].name: Required value'],
])('validates the pod securityContext %j', (securityContext, expected) => {
  const found = validationError({ securityContext });
  if (typeof expected === 'string') expect(found).toBe(expected);
  else expect(found).toMatch(expected);
});

test('rejects a host port that is used twice with the same protocol', () => {
  const port = { containerPort: 80, hostPort: 8080 };
  expect(
    validationError({
      containers: [{ name: 'a', image: 'a', ports: [port, { ...port, containerPort: 81 }] }],
    }),
  ).toBe('spec.containers[0].ports[1].hostPort: Duplicate value: "TCP//8080"');
  const other = { ...port, protocol: 'UDP' };
  expect(validationError({ containers: [{ name: 'a', image: 'a', ports: [port, other] }] })).toBe('valid');
});
