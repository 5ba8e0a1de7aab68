// No field of a served kind is silently ignored: either the cluster's code reads it, or setting it gives a warning. A
// field counts as read if its name appears in the code, so this catches a forgotten field but not a wrong
// implementation.
import { readdirSync, readFileSync } from 'node:fs';
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { type Description, describe } from '../../../schemas/meta.ts';
import { orThrow } from '../../../schemas/or-throw.ts';
import { UNSUPPORTED_FIELDS } from '../../../schemas/unsupported-fields.ts';
import { validate } from '../../../schemas/validate.ts';
import { deployment, template } from '../../support/workloads.ts';

/** Code that acts on objects. The rest of schemas/ only declares and validates fields. */
const READERS = [
  'actors',
  'drivers',
  'gateway',
  'daemon/gateway/signer.ts',
  'schemas/address-spans.ts',
  'schemas/custom/custom-kind.ts',
  'schemas/flow-control/classifier.ts',
  // `configOf` passes each field that this file lists to JetStream.
  'schemas/jetstream/config.ts',
  'schemas/pod/resize.ts',
  'schemas/workload/schedule.ts',
  'schemas/service/defaults.ts',
];

/** Types and fields that Kubernetes, too, only stores for clients and third-party controllers. */
const DATA = ['Event', 'Ingress', 'IngressClass', 'Lease', 'ObjectMeta.selfLink', 'NodeSpec.providerID'];
const CSI_DATA = ['VolumeAttachmentSource.inlineVolumeSpec', 'VolumeAttributesClass'];
/** Fields that validation itself applies, warns about or rejects. */
const VALIDATED = [
  'IPAddress',
  'JobSpec.manualSelector',
  'Secret.stringData',
  'MetricSpec.object',
  'MutatingWebhook.sideEffects',
  'ValidatingWebhook.sideEffects',
  'CustomResourceDefinitionSpec.preserveUnknownFields',
];

function wordsIn(root: string): string[] {
  const files = root.endsWith('.ts')
    ? [root]
    : readdirSync(root, { recursive: true }).map((file) => `${root}/${file}`);
  return files
    .filter((file) => file.endsWith('.ts'))
    .flatMap(
      (file) =>
        readFileSync(file, 'utf8')
          .replace(/^\s*(\/\/|\/?\*).*$/gm, '')
          .match(/\w+/g) ?? [],
    );
}

const WARNED = Object.entries(UNSUPPORTED_FIELDS).flatMap(([type, fields]) =>
  Object.keys(fields).map((field) => `${type}.${field}`),
);
const EXPLAINED = new Set([...WARNED, ...DATA, ...CSI_DATA, ...VALIDATED]);

/** Lists the fields as `Type.field`, without statuses and without the fields nested in an explained field. */
function fieldsOf({ name = '', fields = {}, items }: Description): string[] {
  if (items) return fieldsOf(items);
  if (EXPLAINED.has(name)) return [name];
  return Object.entries(fields).flatMap(([field, inner]) => {
    const own = `${name.replace(/^Ephemeral(?=Container)/, '')}.${field}`;
    return field === 'status' || EXPLAINED.has(own) ? [own] : [own, ...fieldsOf(inner)];
  });
}

const served = new Set(KINDS.flatMap(({ codec }) => fieldsOf(describe(codec))));

test('every field is read, or listed in schemas/unsupported-fields.ts', () => {
  const read = new Set(READERS.flatMap(wordsIn));
  expect([...served].filter((field) => !EXPLAINED.has(field) && !read.has(field.split('.')[1]!))).toEqual([]);
});

test('every field in the exception lists belongs to a served kind', () => {
  expect([...EXPLAINED].filter((field) => !served.has(field))).toEqual([]);
});

function warningsOf(spec: object, container: object = {}, annotations: object = {}): string[] {
  const containers = [{ name: 'main', image: 'nginx', ...container }];
  const own = { metadata: { ...template().metadata, annotations }, spec: { containers, ...spec } };
  return orThrow(validate(deployment(1, { template: own }), { strict: true })).warnings;
}

test('a warning about an unsupported field states its path and the consequence', () => {
  expect(warningsOf({ hostUsers: false, securityContext: { seLinuxChangePolicy: 'Recursive' } })).toEqual([
    'spec.template.spec.hostUsers: not supported by Troupe: containers will not start',
    'spec.template.spec.securityContext.seLinuxChangePolicy: not supported by Troupe: the field has no effect',
  ]);
});

test('values that do not use the unsupported feature get no warning', () => {
  const securityContext = { seLinuxOptions: {}, procMount: 'Default' };
  expect(warningsOf({ hostUsers: true, resourceClaims: [] }, { securityContext })).toEqual([]);
});

test('replaced annotations, repeated entries and tolerated errors get warnings', () => {
  const container = {
    env: [{ name: 'A' }, { name: 'A' }],
    ports: [{ containerPort: 80 }, { containerPort: 80 }],
  };
  const annotations = { 'container.apparmor.security.beta.kubernetes.io/main': 'runtime/default' };
  expect(warningsOf({ tolerations: [{ key: 'a', value: 'b c' }] }, container, annotations)).toEqual([
    expect.stringContaining('deprecated since v1.30; use the "appArmorProfile" field'),
    expect.stringContaining('spec.template.spec.containers[0].env[1]: hides previous definition of "A"'),
    expect.stringContaining('ports[1]: duplicate port definition'),
    expect.stringContaining('tolerations[0].value: Kubernetes would reject'),
  ]);
});
