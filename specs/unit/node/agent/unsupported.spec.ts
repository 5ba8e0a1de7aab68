// The agent refuses the fields that the schema lists as blocking, and no others.
import { unsupportedField } from '../../../../actors/node/agent/container/unsupported.ts';
import { UNSUPPORTED_FIELDS } from '../../../../schemas/unsupported-fields.ts';

function fieldOf(spec: object, own: object = {}) {
  const main = { name: 'main', ...own };
  const other = { name: 'other', lifecycle: { stopSignal: 'SIGUSR1' } };
  return unsupportedField({ spec: { containers: [other, main], ...spec } } as any, main);
}

test.each([
  ['hostnameOverride', { hostnameOverride: '' }],
  ['hostUsers', { hostUsers: false }],
  ['resourceClaims', { resourceClaims: [{ name: 'a' }] }],
  ['securityContext.supplementalGroupsPolicy', { securityContext: { supplementalGroupsPolicy: 'Strict' } }],
  ['volumes{v}.rbd', { volumes: [{ name: 'v', rbd: {} }] }],
  ['volumes{v}.unknown', { volumes: [{ name: 'v', unknown: {} }] }],
])('refuses spec.%s', (path, spec) => {
  expect(fieldOf(spec)).toBe(`spec.${path}`);
});

test.each([
  ['volumeMounts.recursiveReadOnly', { volumeMounts: [{}, { recursiveReadOnly: 'Enabled' }] }],
  ['restartPolicyRules.action', { restartPolicyRules: [{ action: 'RestartAllContainers' }] }],
  ['resources.claims', { resources: { claims: [{ name: 'a' }] } }],
  ['securityContext.procMount', { securityContext: { procMount: 'Unmasked' } }],
  ['securityContext.windowsOptions', { securityContext: { windowsOptions: { hostProcess: true } } }],
])("refuses a container's %s", (path, own) => {
  expect(fieldOf({}, own)).toBe(`spec.containers{main}.${path}`);
});

test('accepts supported values, fields without an effect, and the fields of another container', () => {
  const securityContext = { windowsOptions: {}, seLinuxChangePolicy: 'Recursive' };
  const volumes = [{ name: 'v', emptyDir: { medium: 'Memory' } }];
  expect(fieldOf({ hostUsers: true, securityContext, volumes }, { args: ['', 'a'] })).toBeUndefined();
});

test('accepts a field once the schema no longer lists it', () => {
  const replaced = jest.replaceProperty(UNSUPPORTED_FIELDS as any, 'PodSpec', {});
  const found = fieldOf({ hostnameOverride: 'a' });
  replaced.restore();
  expect(found).toBeUndefined();
});
