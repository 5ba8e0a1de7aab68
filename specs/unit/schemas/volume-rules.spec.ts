// Validation of volumes and volume mounts, with the expected errors. pod-rules.spec.ts has more cases.
import { isLeft } from 'fp-ts/lib/Either.js';
import { validate } from '../../../schemas/validate.ts';

function validationError(spec: object): string {
  const containers = [{ name: 'a', image: 'a' }];
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec: { containers, ...spec } };
  const result = validate(pod, { strict: true });
  return isLeft(result) ? result.left.message.replace('Pod "web" is invalid: ', '') : 'valid';
}

const V = 'spec.volumes[0]';
const configMap = (item: object) => ({ configMap: { name: 'c', items: [{ key: 'k', path: 'p', ...item }] } });
const mode = 'must be a number between 0 and 0777 (octal), both inclusive';

test.each([
  [
    { emptyDir: {}, configMap: { name: 'c' } },
    `${V}.emptyDir: Forbidden: may not specify more than 1 volume type`,
  ],
  [
    { emptyDir: { sizeLimit: 'lots' } },
    `${V}.emptyDir.sizeLimit: Invalid value: "lots": quantities must match`,
  ],
  [{ emptyDir: { sizeLimit: '1Mi', medium: 'Memory' } }, 'valid'],
  [configMap({ path: '../x' }), `${V}.configMap.items[0].path: Invalid value: "../x": must not contain '..'`],
  [
    configMap({ path: '..x' }),
    `${V}.configMap.items[0].path: Invalid value: "..x": must not start with '..'`,
  ],
  [configMap({ path: 'a/..x' }), 'valid'],
  [configMap({ mode: -1 }), `${V}.configMap.items[0].mode: Invalid value: -1: ${mode}`],
  [configMap({ mode: 0o1000 }), `${V}.configMap.items[0].mode: Invalid value: 512: ${mode}`],
  [configMap({ mode: 0o777 }), 'valid'],
  [configMap({ mode: '0644' }), `${V}.configMap.items[0].mode: Invalid value: "0644": must be an integer`],
  [{ secret: { items: [] } }, `${V}.secret.secretName: Required value`],
  [
    {
      projected: {
        sources: [
          configMap({ path: 'same' }),
          { secret: { name: 's', items: [{ key: 'k', path: 'same' }] } },
        ],
      },
    },
    `${V}.projected.sources[1].secret: Invalid value: "same": conflicting duplicate paths`,
  ],
  [
    { downwardAPI: { items: [{ path: 'a', fieldRef: { fieldPath: 'status.podIP' } }] } },
    `${V}.downwardAPI.items[0].fieldRef.fieldPath: Unsupported value: "status.podIP"`,
  ],
])('validates the volume source %j', (source, expected) => {
  const text = validationError({ volumes: [{ name: 'v', ...source }] });
  if (expected === 'valid') expect(text).toBe('valid');
  else expect(text).toContain(expected);
});

const M = 'spec.containers[0].volumeMounts[0]';

test.each([
  [{ name: 'other' }, `${M}.name: Not found: "other"`],
  [{ subPath: '/x' }, `${M}.subPath: Invalid value: "/x": must be a relative path`],
  [{ subPathExpr: 'a/../b' }, `${M}.subPathExpr: Invalid value: "a/../b": must not contain '..'`],
  [
    { subPath: 'x', subPathExpr: 'y' },
    `${M}.subPathExpr: Invalid value: "y": subPathExpr and subPath are mutually exclusive`,
  ],
  [{ mountPropagation: 'Both' }, `${M}.mountPropagation: Unsupported value: "Both"`],
  [
    { recursiveReadOnly: 'Enabled' },
    `${M}.recursiveReadOnly: Forbidden: may only be specified when readOnly is true`,
  ],
  [
    { recursiveReadOnly: 'IfPossible', readOnly: true, mountPropagation: 'HostToContainer' },
    `${M}.recursiveReadOnly: Forbidden: may only be specified when mountPropagation is None or not specified`,
  ],
  [{ recursiveReadOnly: 'IfPossible', readOnly: true }, 'valid'],
])('validates the volume mount %j', (mount, expected) => {
  const volumeMounts = [{ name: 'v', mountPath: '/v', ...mount }];
  const text = validationError({
    volumes: [{ name: 'v', emptyDir: {} }],
    containers: [{ name: 'a', image: 'a', volumeMounts }],
  });
  if (expected === 'valid') expect(text).toBe('valid');
  else expect(text).toContain(expected);
});
