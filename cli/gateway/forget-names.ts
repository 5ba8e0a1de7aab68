// `--forget tls-san`: the cluster stores the names, so forgetting the flag alone would leave them in the certificates.
import { existingObjects } from '../../actors/cluster/same-store.ts';
import { forgetNames } from '../../daemon/gateway/alternative-names.ts';
import type { StateDirectory } from '../../daemon/state/state-directory.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';

/** Call once this computer's host has started. */
export function forgetTlsSans(session: Session, { directory }: StateDirectory): Promise<void> {
  return asAdministrator(session, directory, 'troupe up', async ({ world, context }) =>
    forgetNames(await existingObjects(world, context.cluster)),
  );
}
