// The kind IngressClass, networking.k8s.io/v1: names the controller that implements an Ingress.
import type * as t from 'io-ts';
import { age, name } from '../columns/column.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { choice, text } from '../scalars.ts';
import { struct } from '../shape.ts';

const parameters = struct(
  'IngressClassParametersReference',
  { kind: text, name: text },
  { apiGroup: text, namespace: text, scope: choice('Cluster', 'Namespace') },
);
const classSpec = struct(
  'IngressClassSpec',
  { controller: meta(text, 'A domain-prefixed path; immutable.') },
  { parameters },
);

export type IngressClass = KubeObject<t.TypeOf<typeof classSpec>>;

export const ingressClassKind: Kind<'ingressclasses', IngressClass> = {
  kind: 'IngressClass',
  apiVersion: 'networking.k8s.io/v1',
  plural: 'ingressclasses',
  singular: 'ingressclass',
  shortNames: [],
  namespaced: false,
  categories: [],
  status: 'none',
  columns: [
    name,
    { header: 'Controller', cell: ({ spec }: IngressClass) => spec!.controller },
    { header: 'Parameters', cell: parametersText },
    age,
  ],
  codec: meta(
    objectOf('IngressClass', 'networking.k8s.io/v1', classSpec),
    'Names the controller that implements the Ingresses of this class.',
  ),
  defaults(object: IngressClass) {
    if (object.spec?.parameters) object.spec.parameters.scope ??= 'Cluster';
    return object;
  },
  rules({ spec }: IngressClass, findings) {
    const { scope, namespace } = spec?.parameters ?? {};
    if (spec?.controller && !/^[a-z0-9.-]+\/\S+$/.test(spec.controller))
      findings.invalid(
        'spec.controller',
        spec.controller,
        'must be a domain-prefixed path (such as "acme.io/foo")',
      );
    const reason = `\`parameters.scope\` is set to '${scope}'`;
    if (scope === 'Namespace' && !namespace) findings.required('spec.parameters.namespace', reason);
    if (scope === 'Cluster' && namespace) findings.forbidden('spec.parameters.namespace', reason);
  },
  updateRules(before: IngressClass, { spec }: IngressClass, findings) {
    if (spec!.controller !== before.spec!.controller)
      findings.invalid('spec.controller', spec!.controller, 'field is immutable');
  },
};

function parametersText({ spec }: IngressClass): string {
  if (!spec?.parameters) return '<none>';
  const { kind, apiGroup, name } = spec.parameters;
  return `${kind}${apiGroup ? `.${apiGroup}` : ''}/${name}`;
}
