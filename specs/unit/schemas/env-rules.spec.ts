// Validation of environment variables and their sources. Each case has a container's fields and the expected error.
import { isLeft } from 'fp-ts/lib/Either.js';
import { validate } from '../../../schemas/validate.ts';

function validationError(fields: object): string {
  const containers = [{ name: 'a', image: 'a', ...fields }];
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec: { containers } };
  const result = validate(pod, { strict: true });
  return isLeft(result)
    ? result.left.message.replace('Pod "web" is invalid: spec.containers[0].', '')
    : 'valid';
}

test.each<[object, string | RegExp]>([
  [{ env: [{ value: 'x' }] }, 'env[0].name: Required value'],
  [
    { env: [{ name: 'a=b' }] },
    'env[0].name: Invalid value: "a=b": a valid environment variable name must consist only of ' +
      "printable ASCII characters other than '='",
  ],
  [{ env: [{ name: 'A', value: 1 }] }, 'env[0].value: Invalid value: 1: must be a string'],
  [
    { env: [{ name: 'A', valueFrom: {} }] },
    'env[0].valueFrom: Invalid value: "": must specify one of: `fieldRef`, `resourceFieldRef`, ' +
      '`configMapKeyRef`, `secretKeyRef` or `fileKeyRef`',
  ],
  [
    { env: [{ name: 'A', value: 'x', valueFrom: { fieldRef: { fieldPath: 'metadata.name' } } }] },
    'env[0].valueFrom: Invalid value: "": may not be specified when `value` is not empty',
  ],
  [
    {
      env: [
        {
          name: 'A',
          valueFrom: { fieldRef: { fieldPath: 'metadata.name' }, secretKeyRef: { name: 's', key: 'k' } },
        },
      ],
    },
    'env[0].valueFrom: Invalid value: "": may not have more than one field specified at a time',
  ],
  [
    { env: [{ name: 'A', valueFrom: { fieldRef: { fieldPath: 'spec.colour' } } }] },
    /^env\[0\]\.valueFrom\.fieldRef\.fieldPath: Unsupported value: "spec\.colour": supported values: "metadata\.name", /,
  ],
  [{ env: [{ name: 'A', valueFrom: { fieldRef: { fieldPath: "metadata.labels['app']" } } }] }, 'valid'],
  [
    { env: [{ name: 'A', valueFrom: { configMapKeyRef: { name: 'c' } } }] },
    'env[0].valueFrom.configMapKeyRef.key: Required value',
  ],
  [
    { env: [{ name: 'A', valueFrom: { secretKeyRef: { key: 'k' } } }] },
    /^env\[0\]\.valueFrom\.secretKeyRef\.name: Invalid value: "": a lowercase RFC 1123 subdomain/,
  ],
  [
    { env: [{ name: 'A', valueFrom: 'metadata.name' }] },
    'env[0].valueFrom: Invalid value: "metadata.name": must be an object',
  ],
  [{ env: { A: 'a' } }, 'env: Invalid value: {"A":"a"}: must be a list'],
  [
    { env: [{ name: 'A', valueFrom: { fieldRef: { fieldPath: "spec.labels['a']" } } }] },
    'env[0].valueFrom.fieldRef: Invalid value: "spec.labels": does not support subscript',
  ],
  [
    { env: [{ name: 'A', valueFrom: { fieldRef: { fieldPath: "metadata.labels['a b']" } } }] },
    /^env\[0\]\.valueFrom\.fieldRef: Invalid value: "a b": name part must consist/,
  ],
  [{ env: [{ name: 'A', valueFrom: { fieldRef: { fieldPath: "metadata.annotations['A/b']" } } }] }, 'valid'],
  [
    { env: [{ name: 'A', valueFrom: { resourceFieldRef: { resource: 'limits.disk' } } }] },
    /^env\[0\]\.valueFrom\.resourceFieldRef\.resource: Unsupported value: "limits\.disk": supported/,
  ],
  [
    { env: [{ name: 'A', valueFrom: { resourceFieldRef: { resource: 'limits.cpu', divisor: '2' } } }] },
    'env[0].valueFrom.resourceFieldRef.divisor: Invalid value: "limits.cpu": only divisor\'s ' +
      'values 1m and 1 are supported with the cpu resource',
  ],
  [
    { env: [{ name: 'A', valueFrom: { resourceFieldRef: { resource: 'limits.memory', divisor: '1Mi' } } }] },
    'valid',
  ],
  [{ envFrom: [{ secretRef: {} }] }, 'envFrom[0].secretRef.name: Required value'],
  [
    { envFrom: [{ secretRef: { name: 'a' }, configMapRef: { name: 'b' } }] },
    'envFrom[0]: Invalid value: "": may not have more than one field specified at a time',
  ],
  [
    { envFrom: [{ prefix: 'A=', secretRef: { name: 'a' } }] },
    /^envFrom\[0\]\.prefix: Invalid value: "A=": a valid environment variable name/,
  ],
  [{ envFrom: [{}] }, 'envFrom[0]: Invalid value: "": must specify one of: `configMapRef` or `secretRef`'],
])("validates environment variables with Kubernetes' message (%#)", (fields, expected) => {
  if (typeof expected === 'string') expect(validationError(fields)).toBe(expected);
  else expect(validationError(fields)).toMatch(expected);
});
