// The kind APIService, apiregistration.k8s.io/v1: delegates one API group version to an extension API server.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { serviceNameErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { flag, int32, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { caBundle, checkClientConfig, HTTPS_PORT } from './client-config.ts';

const serviceSpec = struct(
  'APIServiceSpec',
  {
    group: text,
    groupPriorityMinimum: meta(int32, 'Orders the delegated groups in discovery, highest first.'),
    version: text,
    versionPriority: meta(int32, 'Orders the delegated versions of the group, highest first.'),
  },
  {
    caBundle,
    insecureSkipTLSVerify: flag,
    service: meta(
      struct('APIServiceReference', { name: text, namespace: text }, { port: int32 }),
      'The extension API server. Absent: Troupe serves the group itself.',
    ),
  },
);
const condition = struct(
  'APIServiceCondition',
  { type: text, status: text },
  { lastTransitionTime: time, message: text, reason: text },
);
const serviceStatus = struct(
  'APIServiceStatus',
  {},
  { conditions: meta(list(condition), { listType: 'map', mergeKey: 'type' }) },
);

export type APIService = KubeObject<t.TypeOf<typeof serviceSpec>, t.TypeOf<typeof serviceStatus>>;

const MAX_PRIORITY = [
  ['groupPriorityMinimum', 20_000],
  ['versionPriority', 1_000],
] as const;

export const apiServiceKind: Kind<'apiservices', APIService> = {
  kind: 'APIService',
  apiVersion: 'apiregistration.k8s.io/v1',
  plural: 'apiservices',
  singular: 'apiservice',
  statusMetadata: [],
  shortNames: [],
  namespaced: false,
  categories: ['api-extensions'],
  columns: [
    name,
    {
      header: 'Service',
      cell: ({ spec }: APIService) =>
        spec?.service ? `${spec.service.namespace}/${spec.service.name}` : 'Local',
    },
    { header: 'Available', cell: availableText },
    age,
  ],
  codec: meta(
    objectOf('APIService', 'apiregistration.k8s.io/v1', serviceSpec, serviceStatus),
    'Delegates an API group version to a Service. Its name is <version>.<group>.',
  ),
  defaults(object: APIService) {
    if (object.spec!.service) object.spec!.service.port ??= HTTPS_PORT;
    return object;
  },
  rules({ metadata, spec }: APIService, findings) {
    const { group, version, service, insecureSkipTLSVerify } = spec!;
    if (metadata.name !== `${version}.${group}`)
      findings.invalid(
        'metadata.name',
        metadata.name,
        `must be \`spec.version+"."+spec.group\`: "${version}.${group}"`,
      );
    findings.invalidEach('spec.version', version, serviceNameErrors(version));
    for (const [field, max] of MAX_PRIORITY) {
      if (spec![field] <= 0 || spec![field] > max)
        findings.invalid(`spec.${field}`, spec![field], `must be positive and less than ${max}`);
    }
    if (service) checkClientConfig({ service }, 'spec', findings);
    if (insecureSkipTLSVerify && spec!.caBundle)
      findings.invalid('spec.insecureSkipTLSVerify', true, 'may not be true if caBundle is present');
  },
};

function availableText(object: APIService): string {
  const { status = 'Unknown', reason } = object.status?.conditions?.[0] ?? {};
  return status === 'False' ? `False (${reason})` : status;
}
