// Refuses a release whose `upgrades` do not continue those of the releases that have started.

import { subjectsOf } from '../../../messaging/subjects.ts';
import type { Releases } from '../../../schemas/custom/releases.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { type Divergence, divergences, namesOf } from '../../machines/index.ts';
import { hasHost, versionOf } from '../../runtime/index.ts';
import type { DurableKind } from '../definition/definition.ts';
import { BATCH, type CheckHost } from './check-methods.ts';

/** A list that only lacks the last entries passes: it is a rollback, which the check of the records judges. */
export async function checkUpgrades(
  definition: DurableKind,
  releases: Releases,
  host: CheckHost,
): Promise<void> {
  const names = namesOf(definition);
  for (const divergence of divergences(names, releases)) {
    if (await isUndone(divergence, definition, host)) continue;
    const { deployed, version } = divergence;
    const at = version - 1;
    const order = [...deployed, ...names.filter((name) => !deployed.includes(name))];
    const command = `troupe actor rollback ${definition.crd!.metadata.name} --record-version ${version}`;
    throw new TroupeError(
      'INVALID',
      `${definition.kind.kind}: \`upgrades\` does not continue the list that is deployed: ` +
        `upgrades[${at}] is ${quoted(names[at]!)}, and was deployed as ${quoted(deployed[at]!)}.\n` +
        `- List the entries in this order: ${order.map(quoted).join(', ')}.\n` +
        `- If you have only renamed the entry, give it its former name.\n` +
        `- To withdraw ${quoted(deployed[at]!)}, first run \`${command}\`, and deploy the release before it.`,
    );
  }
}

const quoted = (name: string): string => JSON.stringify(name);

/** True if the entry is rolled back, its release is replaced or stopped, and no record is still converted by it. */
async function isUndone(
  { isRolledBack, isLatest, version }: Divergence,
  { kind }: DurableKind,
  { world, cluster, view }: CheckHost,
): Promise<boolean> {
  if (!isRolledBack) return false;
  if (isLatest && (await hasHost(world.bus, subjectsOf(cluster), kind.plural))) return false;
  let seen = 0;
  for await (const entry of view.idle.records(kind.plural)) {
    if (versionOf(entry.record) > version) return false;
    entry.compact();
    if (++seen % BATCH === 0) await world.clock.sleep(0);
  }
  return true;
}
