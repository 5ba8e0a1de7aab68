// Checks whether this host can serve a consistent read, for a gateway's `/readyz`.
import { READINESS_MS, type Readiness } from '../../messaging/access.ts';
import type { VerbHost } from '../resources/index.ts';
import { succeedsWithin } from '../runtime/index.ts';

export async function checkHostReadiness({
  bucket,
  view,
  world,
  hasRecentHeartbeat,
}: VerbHost): Promise<Readiness> {
  const revision = bucket.lastRevision();
  const [hasQuorum, isCurrent] = await Promise.all([
    succeedsWithin(world.clock, READINESS_MS, revision),
    succeedsWithin(
      world.clock,
      READINESS_MS,
      revision.then((last) => view.reach(last, READINESS_MS)),
    ),
  ]);
  return { quorum: hasQuorum, view: isCurrent && hasRecentHeartbeat };
}
