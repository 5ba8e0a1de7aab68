// The kind CustomResourceDefinition, apiextensions.k8s.io/v1.

import type * as t from 'io-ts';
import { name } from '../columns/column.ts';
import {
  checkClientConfig,
  checkReviewVersions,
  clientConfig,
  HTTPS_PORT,
} from '../extension/client-config.ts';
import type { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { serviceNameErrors as labelErrors, subdomainErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { anything, choice, flag, int32, text, time } from '../scalars.ts';
import { list, struct } from '../shape.ts';
import { charge, DEFINITION_BUDGET, withinBudget } from './budget.ts';
import { valueAt } from './printer-columns.ts';
import { checkStructural, jsonSchema } from './structural.ts';

/** The annotation on the definition of a kind whose actors run in a user's service. */
export const HOSTED = 'troupe.dev/hosted';
/** The annotation that describes the last release of such a kind that was checked against the stored actors. */
export const CHECKED_RELEASE = 'troupe.dev/release';
/** The annotation with the name of the service to which such a kind belongs. */
export const SERVICE = 'troupe.dev/service';
/** This annotation is equal for the kinds that one release has defined together. */
export const KIND_SET = 'troupe.dev/kind-set';

const names = struct(
  'CustomResourceDefinitionNames',
  {
    plural: meta(text, 'The lowercase name in URLs and subjects, such as orders.'),
    kind: meta(text, 'The name in manifests, such as Order.'),
  },
  {
    singular: meta(text, 'A further name for commands. Default: the kind in lowercase.'),
    listKind: meta(text, 'The kind of a list. Default: the kind followed by List.'),
    shortNames: meta(list(text), 'Abbreviations for commands.'),
    categories: meta(list(text), 'Names such as all, under which get lists this kind with others.'),
  },
);

const column = struct(
  'CustomResourceColumnDefinition',
  {
    name: meta(text, 'The heading.'),
    type: meta(
      choice('integer', 'number', 'string', 'boolean', 'date'),
      'The type of the value. A date is shown as an age.',
    ),
    jsonPath: meta(text, 'The field to show, such as .status.phase.'),
  },
  {
    description: meta(text, 'What the column shows.'),
    format: meta(text, 'An OpenAPI format that refines the type, such as int32.'),
    priority: meta(int32, 'Above 0, the column appears only with -o wide.'),
  },
);

const scale = struct(
  'CustomResourceSubresourceScale',
  {
    specReplicasPath: meta(text, 'The field with the desired number, such as .spec.replicas.'),
    statusReplicasPath: meta(text, 'The field with the current number, such as .status.replicas.'),
  },
  {
    labelSelectorPath: meta(text, 'The field with the selector of the pods as text, which autoscalers need.'),
  },
);

const version = struct(
  'CustomResourceDefinitionVersion',
  {
    name: meta(text, 'The version, such as v1.'),
    schema: meta(
      struct(
        'CustomResourceValidation',
        {
          openAPIV3Schema: meta(
            jsonSchema,
            'Validates each object, fills in its defaults and removes unknown fields.',
          ),
        },
        {},
      ),
      'The fields that objects of this version can have.',
    ),
  },
  {
    served: meta(flag, 'Whether the API serves this version.'),
    storage: meta(flag, 'Whether objects are stored in this version. True for exactly one version.'),
    deprecated: meta(flag, 'If true, requests for this version get a warning.'),
    deprecationWarning: meta(text, 'Your own text for the warning about a deprecated version.'),
    subresources: meta(
      struct(
        'CustomResourceSubresources',
        {},
        {
          status: meta(
            struct('CustomResourceSubresourceStatus', {}, {}),
            'If present, status is written only through its own subresource.',
          ),
          scale: meta(scale, 'Lets the scale command and autoscalers set the number of replicas.'),
        },
      ),
      'Turns on the status and scale subresources.',
    ),
    additionalPrinterColumns: meta(list(column), 'The columns that get prints after the name.'),
    selectableFields: meta(
      list(
        struct(
          'SelectableField',
          { jsonPath: meta(text, 'A string, integer or boolean field, such as .spec.customer.') },
          {},
        ),
      ),
      'Fields that field selectors can use.',
    ),
  },
);

const webhook = struct(
  'WebhookConversion',
  {
    clientConfig: meta(clientConfig, 'How to reach the service.'),
    conversionReviewVersions: meta(
      list(text),
      'The versions of ConversionReview that it understands, the preferred one first.',
    ),
  },
  {},
);
export type ConversionWebhook = t.TypeOf<typeof webhook>;

const spec = struct(
  'CustomResourceDefinitionSpec',
  {
    group: meta(text, 'The API group, such as shop.example.com.'),
    names: meta(names, 'What the kind is called in manifests, URLs and commands.'),
    scope: meta(choice('Namespaced', 'Cluster'), 'Whether each object is in a namespace.'),
    versions: meta(list(version), 'The versions of the kind. Exactly one is stored.'),
  },
  {
    conversion: meta(
      struct(
        'CustomResourceConversion',
        {},
        {
          strategy: meta(
            choice('None', 'Webhook'),
            'None changes only apiVersion. Webhook asks your service.',
          ),
          webhook: meta(webhook, 'The service that converts objects.'),
        },
      ),
      'How an object is converted between versions.',
    ),
    preserveUnknownFields: meta(
      flag,
      'Must be false. Use x-kubernetes-preserve-unknown-fields in the schema.',
    ),
  },
);

const condition = struct(
  'CustomResourceDefinitionCondition',
  {},
  { type: text, status: text, reason: text, message: text, lastTransitionTime: time },
);

const status = struct(
  'CustomResourceDefinitionStatus',
  {},
  {
    acceptedNames: anything,
    conditions: list(condition),
    storedVersions: meta(
      list(text),
      'The versions in which objects may be stored. Remove one after migrating its objects.',
    ),
  },
);

export type CustomVersion = t.TypeOf<typeof version>;
type DefinitionStatus = Omit<t.TypeOf<typeof status>, 'conditions'> & {
  conditions?: { type: string; status: string; reason?: string; message?: string }[];
};
export type CustomResourceDefinition = KubeObject<t.TypeOf<typeof spec>, DefinitionStatus>;

export const definitionKind: Kind<'customresourcedefinitions'> = {
  kind: 'CustomResourceDefinition',
  apiVersion: 'apiextensions.k8s.io/v1',
  plural: 'customresourcedefinitions',
  singular: 'customresourcedefinition',
  shortNames: ['crd', 'crds'],
  namespaced: false,
  categories: ['api-extensions'],
  codec: meta(
    objectOf('CustomResourceDefinition', 'apiextensions.k8s.io/v1', spec, status),
    'Adds a kind to the API. Its name is <plural>.<group>.',
  ),
  columns: [name, { header: 'Created At', cell: ({ metadata }) => metadata.creationTimestamp }],
  defaults(definition: CustomResourceDefinition) {
    const own = definition.spec!;
    own.names.singular ||= own.names.kind.toLowerCase();
    own.names.listKind ||= `${own.names.kind}List`;
    for (const version of own.versions) {
      version.served ??= false;
      version.storage ??= false;
    }
    own.conversion = { strategy: 'None', ...own.conversion };
    const service = own.conversion.webhook?.clientConfig.service;
    if (service) service.port ??= HTTPS_PORT;
    return definition;
  },
  rules(definition: CustomResourceDefinition, findings, stored) {
    const { versions, preserveUnknownFields } = definition.spec!;
    checkNames(definition, findings);
    checkConversion(definition, findings);
    if (preserveUnknownFields)
      findings.forbidden(
        'spec.preserveUnknownFields',
        'set x-kubernetes-preserve-unknown-fields in the schema',
      );
    const all = versions.map((one) => one.name);
    if (new Set(all).size < all.length)
      findings.invalid('spec.versions', all, 'must contain unique version names');
    if (versions.filter(({ storage }) => storage).length !== 1) {
      findings.invalid('spec.versions', all, 'must have exactly one version marked as storage version');
    }
    const storedVersions = (stored as CustomResourceDefinition | undefined)?.spec?.versions ?? [];
    const byName = new Map(storedVersions.map((old) => [old.name, old.schema]));
    const storedSchemas = new Set(storedVersions.map((old) => JSON.stringify(old.schema)));
    withinBudget(DEFINITION_BUDGET, 'spec.versions', findings, () => {
      for (const [at, one] of versions.entries()) {
        // A stored schema stays valid, and the estimate does not apply to kinds from `defineKind`.
        const isStored =
          sameJson(byName.get(one.name), one.schema) ||
          (stored && storedSchemas.has(JSON.stringify(one.schema)));
        const limitsCost = !isStored && !definition.metadata.annotations?.[HOSTED];
        checkVersion(one, `spec.versions[${at}]`, findings, limitsCost);
      }
    });
  },
  updateRules(before: CustomResourceDefinition, after: CustomResourceDefinition, findings) {
    const fixed = ({ metadata, spec: own }: CustomResourceDefinition): Record<string, unknown> => ({
      'spec.scope': own!.scope,
      'spec.names.kind': own!.names.kind,
      [`metadata.annotations[${HOSTED}]`]: metadata.annotations?.[HOSTED] ?? '',
    });
    for (const [field, value] of Object.entries(fixed(after))) {
      if (value !== fixed(before)[field]) findings.invalid(field, value, 'field is immutable');
    }
    checkStoredVersions(before, after, findings);
  },
};

/** A kind from `defineKind` has one version, and its service migrates its own objects. */
function checkStoredVersions(
  before: CustomResourceDefinition,
  after: CustomResourceDefinition,
  findings: Findings,
): void {
  if (after.metadata.annotations?.[HOSTED]) return;
  const [had, has] = [before, after].map(({ spec: own }) => new Set(own!.versions.map((one) => one.name)));
  for (const [at, stored] of (before.status?.storedVersions ?? []).entries()) {
    if (!had!.has(stored) || has!.has(stored)) continue;
    const fix = 'migrate its objects and remove it from status.storedVersions first';
    findings.invalid(
      `status.storedVersions[${at}]`,
      stored,
      `missing from spec.versions; ${stored} was previously a storage version: ${fix}`,
    );
  }
}

function checkConversion({ spec: own }: CustomResourceDefinition, findings: Findings): void {
  const { strategy, webhook } = own!.conversion!;
  const path = 'spec.conversion.webhook';
  if (strategy === 'Webhook' && !webhook) findings.required(path, 'required when strategy is set to Webhook');
  if (!webhook) return;
  if (strategy !== 'Webhook')
    findings.forbidden(path, 'should not be set when strategy is not set to Webhook');
  checkClientConfig(webhook.clientConfig, `${path}.clientConfig`, findings);
  checkReviewVersions(webhook.conversionReviewVersions, `${path}.conversionReviewVersions`, findings);
}

function checkNames({ metadata, spec: own }: CustomResourceDefinition, findings: Findings): void {
  const {
    group,
    names: { plural, singular, kind, listKind, shortNames = [], categories = [] },
  } = own!;
  if (metadata.name !== `${plural}.${group}`)
    findings.invalid('metadata.name', metadata.name, 'must be spec.names.plural+"."+spec.group');
  findings.invalidEach('spec.group', group, subdomainErrors(group));
  if (!group.includes('.')) findings.invalid('spec.group', group, 'should be a domain with at least one dot');
  if (listKind === kind)
    findings.invalid('spec.names.listKind', listKind, 'kind and listKind may not be the same');
  for (const [field, values] of Object.entries({
    plural,
    singular,
    kind: kind.toLowerCase(),
    listKind: listKind?.toLowerCase(),
    shortNames,
    categories,
  })) {
    for (const value of [values ?? []].flat())
      findings.invalidEach(`spec.names.${field}`, value, labelErrors(value));
  }
}

function checkVersion(one: CustomVersion, path: string, findings: Findings, limitsCost: boolean): void {
  findings.invalidEach(`${path}.name`, one.name, labelErrors(one.name));
  checkStructural(one.schema.openAPIV3Schema, `${path}.schema.openAPIV3Schema`, findings, limitsCost);
  for (const [at, { jsonPath }] of (one.additionalPrinterColumns ?? []).entries()) {
    charge(1_000 + jsonPath.length * 100);
    try {
      valueAt({}, jsonPath);
    } catch (error) {
      findings.invalid(
        `${path}.additionalPrinterColumns[${at}].jsonPath`,
        jsonPath,
        (error as Error).message,
      );
    }
  }
  const checkPath = (field: string, value: string | undefined, ...roots: string[]) => {
    if (value === undefined || (/^(\.[\w-]+){2,}$/.test(value) && roots.includes(value.split('.')[1]!)))
      return;
    findings.invalid(`${path}.${field}`, value, `should be a json path under .${roots.join(' or .')}`);
  };
  const paths = one.subresources?.scale;
  checkPath('subresources.scale.specReplicasPath', paths?.specReplicasPath, 'spec');
  checkPath('subresources.scale.statusReplicasPath', paths?.statusReplicasPath, 'status');
  checkPath('subresources.scale.labelSelectorPath', paths?.labelSelectorPath, 'spec', 'status');
  for (const [at, { jsonPath }] of (one.selectableFields ?? []).entries()) {
    const problem = selectableFieldProblem(jsonPath, one);
    if (problem) findings.invalid(`${path}.selectableFields[${at}].jsonPath`, jsonPath, problem);
  }
}

function selectableFieldProblem(jsonPath: string, { schema }: CustomVersion): string | undefined {
  if (/^\.(spec|status)(\.[\w-]+)+$/.test(jsonPath)) return undefined;
  const root = /^(\.[\w-]+)+$/.test(jsonPath) ? jsonPath.split('.')[1]! : '';
  if (root === 'metadata') return 'must not point to fields in metadata';
  if (jsonPath === '.state') return 'is reserved for the state of an actor';
  if (!['spec', 'status'].includes(root) && Object.hasOwn(schema.openAPIV3Schema.properties ?? {}, root))
    return undefined;
  return 'should be a json path under .spec or .status, or in another field of the schema';
}
