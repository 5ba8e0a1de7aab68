// The reference, OpenAPI and `explain` describe every field that users write in the most common kinds.
import { KINDS } from '../../../schemas/built-in-kinds.ts';
import { type Description, describe } from '../../../schemas/meta.ts';

const COMMON =
  `Pod Deployment StatefulSet DaemonSet Job CronJob Service Ingress NetworkPolicy ConfigMap Secret
  PersistentVolumeClaim PersistentVolume StorageClass HorizontalPodAutoscaler PodDisruptionBudget Namespace ResourceQuota
  LimitRange ServiceAccount Role RoleBinding CustomResourceDefinition NatsStream NatsConsumer NatsBucket`.split(
    /\s+/,
  );
const WRITTEN_BY_TROUPE = ['status', 'managedFields'];

function undescribed({ name, description, fields = {}, items }: Description): string[] {
  if (description?.includes('not supported by Troupe')) return [];
  if (items) return undescribed(items);
  return Object.entries(fields)
    .filter(([field]) => !WRITTEN_BY_TROUPE.includes(field))
    .flatMap(([field, inner]) => (inner.description ? undescribed(inner) : [`${name}.${field}`]));
}

const described = (name: string) => describe(KINDS.find(({ kind }) => kind === name)!.codec);

test.each(COMMON)('each field that users write in a %s has a description', (name) => {
  expect(undescribed(described(name))).toEqual([]);
});

test('an unsupported field is described by what happens when it is set', () => {
  expect(described('Pod').fields!.spec!.fields!.hostnameOverride!.description).toBe(
    'Stored, but not supported by Troupe: containers will not start.',
  );
});
