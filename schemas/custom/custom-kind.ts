// Builds a Kind from a CustomResourceDefinition.
import { describe } from '../describe.ts';
import type { Cause } from '../errors.ts';
import { Findings } from '../findings.ts';
import { sameJson } from '../json.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { Shape } from '../shape.ts';
import { actorNameErrors } from './actor-name.ts';
import { OBJECT_BUDGET, withinBudget } from './budget.ts';
import { runTask, type Task } from './costly.ts';
import { type CustomResourceDefinition, type CustomVersion, HOSTED } from './definition.ts';
import { descriptionOf, EMBEDDED, type JsonSchema } from './json-schema.ts';
import { prune } from './prune.ts';
import { Validator } from './validator.ts';

interface RulesInput {
  readonly value: unknown;
  readonly old: unknown;
  /** If true, only the transition rules run. */
  readonly isTransition: boolean;
}

const validators = new WeakMap<JsonSchema, Validator>();

/** Checks a custom resource against its schema and CEL rules. */
export const RULES_TASK: Task<JsonSchema, RulesInput, Cause[]> = {
  name: 'rules',
  run(schema, { value, old, isTransition }) {
    const validator = validators.get(schema) ?? new Validator();
    validators.set(schema, validator);
    const [root, findings] = [{ value, old, schema, path: '' }, new Findings()];
    withinBudget(OBJECT_BUDGET, '<nil>', findings, () =>
      isTransition ? validator.checkRules(root, findings) : validator.check(root, findings),
    );
    return findings.causes;
  },
};

/** The storage version, with the served versions in `versions`, the preferred one first. */
export function customKind(definition: CustomResourceDefinition): Kind {
  const { versions } = definition.spec!;
  const served = versions
    .filter((version) => version.served)
    .sort((left, right) => byPriority(left.name, right.name));
  const stored = versionKind(definition, versions.find(({ storage }) => storage)!);
  return {
    ...stored,
    versions: served.map((version) => (version.storage ? stored : versionKind(definition, version))),
  };
}

/** Kubernetes' order: GA before beta before alpha, higher numbers first, then other names alphabetically. */
export function byPriority(left: string, right: string): number {
  const rank = (version: string) => {
    const [, major, stage = 'ga', minor = 0] = /^v(\d+)(?:(alpha|beta)(\d+))?$/.exec(version) ?? [];
    return major
      ? (['alpha', 'beta', 'ga'].indexOf(stage) + 1) * 1e12 + Number(major) * 1e6 + Number(minor)
      : 0;
  };
  return rank(right) - rank(left) || (left < right ? -1 : 1);
}

/** `orders.example.dev` as it appears in keys and subjects. */
export function storagePlural(name: string): string {
  return name.replaceAll('.', '_');
}

function versionKind({ metadata, spec }: CustomResourceDefinition, version: CustomVersion): Kind {
  const { group, names, scope, versions } = spec!;
  const { subresources = {}, deprecated, deprecationWarning } = version;
  const apiVersion = `${group}/${version.name}`;
  const schema: JsonSchema = { ...version.schema.openAPIV3Schema, [EMBEDDED]: true };
  const check = (input: RulesInput, findings: Findings) =>
    findings.include('', { causes: runTask(RULES_TASK, schema, input), warnings: [] });
  return {
    kind: names.kind,
    apiVersion,
    storageVersion: `${group}/${versions.find(({ storage }) => storage)!.name}`,
    plural: storagePlural(metadata.name),
    resource: names.plural,
    singular: names.singular ?? names.kind.toLowerCase(),
    listKind: names.listKind,
    shortNames: names.shortNames ?? [],
    categories: names.categories ?? [],
    namespaced: scope === 'Namespaced',
    status: subresources.status ? undefined : 'inline',
    statusMetadata: [],
    ...(metadata.annotations?.[HOSTED] && { nameErrors: actorNameErrors, isSelectableByState: true }),
    scale: subresources.scale,
    printerColumns: version.additionalPrinterColumns,
    selectableFields: [
      ...(metadata.annotations?.[HOSTED] ? ['status.phase'] : []),
      ...(version.selectableFields ?? []).map(({ jsonPath }) => jsonPath.slice(1)),
    ],
    warning: deprecated ? (deprecationWarning ?? `${apiVersion} ${names.kind} is deprecated`) : undefined,
    jsonSchema: version.schema.openAPIV3Schema,
    codec: codecFor(names.kind, schema),
    onRead: (object) => withSchemaApplied(object, schema),
    rules: (value, findings, old) => check({ value, old, isTransition: false }, findings),
    updateRules: (old, value, findings) => check({ value, old, isTransition: true }, findings),
  };
}

/** Prunes and defaults a stored object. If that exceeds the budget, the object stays readable as it is stored. */
function withSchemaApplied(stored: KubeObject, schema: JsonSchema): KubeObject {
  const findings = new Findings();
  let object = stored;
  withinBudget(OBJECT_BUDGET, '', findings, () => {
    object = prune(stored, schema, '', findings) as KubeObject;
  });
  return sameJson(object, stored) ? stored : object;
}

function codecFor(kind: string, schema: JsonSchema): Shape<unknown> {
  const codec = new Shape<unknown>(
    kind,
    (value, path, findings) => {
      const metadata = objectMeta.read((value as KubeObject).metadata ?? {}, 'metadata', findings);
      let pruned: unknown;
      withinBudget(OBJECT_BUDGET, '<nil>', findings, () => {
        pruned = prune(value, schema, path, findings);
      });
      if (pruned === undefined) findings.mistyped = true;
      return { ...(pruned as object), metadata };
    },
    () => ({}),
  );
  const { fields, keepsUnknown } = descriptionOf(schema);
  return meta(codec, {
    type: 'object',
    keepsUnknown,
    fields: { ...fields, metadata: describe(objectMeta) },
  });
}
