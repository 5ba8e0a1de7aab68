// Refuses a release that drops a kind with actors and adds another. In a renaming, every actor would start empty.

import { keyOf, toToken } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { definitionKind, HOSTED, KIND_SET, SERVICE } from '../../../schemas/custom/definition.ts';
import { releasesOf } from '../../../schemas/custom/releases.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { asDurable } from '../../machines/index.ts';
import { hasHost } from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';
import type { CheckHost, StartingReplica } from './check-methods.ts';

const nameOf = ({ crd }: ActorDefinition): string => crd!.metadata.name;

/** The value of the annotation {@link KIND_SET}. */
export function kindSetOf({ definitions }: StartingReplica): string {
  return sha256(definitions.map(nameOf).sort().join()).slice(0, 12);
}

/** Errors: `INVALID`. */
export async function checkDroppedKinds(replica: StartingReplica, host: CheckHost): Promise<void> {
  const { definitions } = replica;
  const storedOf = (one: ActorDefinition) =>
    host.view.get(keyOf({ plural: definitionKind.plural, namespace: '', name: nameOf(one) }))?.record.object;
  const added = definitions.filter((one) => !storedOf(one));
  if (added.length === 0) return;
  const kept = definitions.flatMap((one) => storedOf(one) ?? []);
  for (const { record } of [...host.view.all(definitionKind.plural)]) {
    const { name, annotations, deletionTimestamp } = record.object.metadata;
    if (!annotations?.[HOSTED] || deletionTimestamp || definitions.some((one) => nameOf(one) === name))
      continue;
    const plural = toToken(name);
    if (!(await wasOwn(record.object, plural, kept, replica, host)) || !(await hasActors(plural, host)))
      continue;
    const next = added.map(({ kind }) => kind.kind).join(', ');
    const lines = [
      `this release adds ${next}, and drops ${name}, which has actors.`,
      '- If it is the same kind, keep its former `kind`, `plural` and `group`. Actors do not move to another name.',
      '- If the kinds are unrelated, keep the dropped one in `kinds` for this release.',
      `- If its actors are no longer needed, run \`troupe delete crd ${name}\`.`,
    ];
    if (kept.length === 0)
      lines.push('- If another program hosts it, give this one its own name with the option `service`.');
    throw new TroupeError('INVALID', lines.join('\n'));
  }
}

/** Several programs of one package have the same service name by default, so that name alone proves nothing. */
async function wasOwn(
  dropped: KubeObject,
  plural: string,
  kept: readonly KubeObject[],
  { definitions, service }: StartingReplica,
  { world, cluster }: CheckHost,
): Promise<boolean> {
  const { [SERVICE]: owner, [KIND_SET]: set } = dropped.metadata.annotations!;
  if (kept.length > 0) return !!set && kept.some(({ metadata }) => metadata.annotations?.[KIND_SET] === set);
  if (owner !== service) return false;
  const source = releasesOf(dropped).checked?.fields?.sources?.at(-1);
  if (definitions.some((one) => asDurable(one).source() === source)) return true;
  return service !== undefined && !(await hasHost(world.bus, subjectsOf(cluster), plural));
}

/** A limited credential cannot read the kind of another service. */
function hasActors(plural: string, { view }: CheckHost): Promise<boolean> {
  return view.idle
    .hasRecords(plural)
    .catch((error) => (hasCode(error, 'FORBIDDEN') ? false : Promise.reject(error)));
}
