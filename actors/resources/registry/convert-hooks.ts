// COMPAT(0.2.0): converts the former hooks of a definition to `admission`, `subresources` and the schema.

import { sameJson } from '../../../schemas/json.ts';
import { keepOmitted } from '../../../schemas/keep-omitted.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { findObject } from '../admission/objects.ts';
import type { Admission } from '../definition/admission.ts';
import type { ActorDefinition, Subresource } from '../definition/definition.ts';
import type { DeprecatedAdmission } from '../definition/deprecated-hooks.ts';
import { RENAMED_HOOKS, withCurrentNames } from '../renamed.ts';

/** Returns the definition itself if it has no deprecated hooks. */
export function withCurrentHooks(given: ActorDefinition): ActorDefinition {
  const definition = withCurrentNames(given, RENAMED_HOOKS);
  const { carry, claim, checkUpdate, checkStatus, checkLimits, checkDelete, plugins, verbs, ...current } =
    definition;
  const { admission = [], subresources } = current;
  const specAdmission = 'admit' in admission ? admission : undefined;
  const checks = [checkUpdate, checkStatus, checkLimits, checkDelete];
  if (![...checks, carry, claim, plugins, verbs, specAdmission, subresources instanceof Map].some(Boolean))
    return definition;
  return {
    ...current,
    kind: withPrepareUpdate(current.kind, specAdmission, carry),
    admission: [
      ...('admit' in admission ? [fromSpecAdmission(admission)] : [admission].flat()),
      ...(checks.some(Boolean) ? [fromChecks(definition)] : []),
      ...(claim ? [fromClaim(claim)] : []),
      ...(plugins ?? []).map((plugin) => Object.create(plugin, { kinds: { value: plugin.kinds ?? '*' } })),
    ],
    subresources: subresourcesFrom(definition),
  };
}

function withPrepareUpdate(
  kind: Kind,
  admission: DeprecatedAdmission | undefined,
  carry: ActorDefinition['carry'],
): Kind {
  if (!admission && !carry) return kind;
  const steps = [kind.prepareUpdate, admission && keepOmitted(admission.fields), carry];
  return {
    ...kind,
    prepareUpdate: (before, wanted) =>
      steps.reduce((object, step) => step?.(before, object) ?? object, wanted),
  };
}

function fromSpecAdmission(admission: DeprecatedAdmission): Admission<KubeObject> {
  return {
    operations: ['CREATE'],
    async mutate({ body, object }, host) {
      const fields = await admission.admit(body, {
        find: (id) => findObject(host, id),
        *all(plural) {
          for (const { record } of host.view.all(plural)) yield record.object;
        },
      });
      object.spec = { ...object.spec, ...fields };
    },
  };
}

function fromChecks(definition: ActorDefinition): Admission<KubeObject> {
  return {
    operations: ['CREATE', 'UPDATE', 'DELETE'],
    validate({ operation, subresource, oldObject, object, context }, host) {
      if (operation === 'DELETE') definition.checkDelete?.(object);
      else if (subresource === 'status') definition.checkStatus?.(oldObject!, object, context);
      else if (oldObject && !subresource && !sameJson(oldObject, object))
        definition.checkUpdate?.(oldObject, object);
      definition.checkLimits?.(oldObject, object, host);
    },
  };
}

function fromClaim(claim: NonNullable<ActorDefinition['claim']>): Admission<KubeObject> {
  return {
    reserve: ({ id, oldObject: before, object: after, dryRun }, { bucket, view, world }) =>
      claim({ id, before, after, dryRun, bucket, view, world }),
  };
}

function subresourcesFrom({ subresources = {}, verbs = {} }: ActorDefinition): Record<string, Subresource> {
  const writes =
    subresources instanceof Map
      ? [...subresources].map(([name, { update, checkUpdate }]) => [name, { update, validate: checkUpdate }])
      : Object.entries(subresources);
  return Object.fromEntries([
    ...writes,
    ...Object.entries(verbs).map(([name, perform]) => [name, { perform }]),
  ]);
}
