// Checks that a user's service runs the actors of its kind.
import type { Bus } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { hasHost } from '../../runtime/index.ts';

export async function checkHosted(bus: Bus, subjects: Subjects, { plural, kind }: Kind): Promise<void> {
  if (await hasHost(bus, subjects, plural)) return;
  const fix = 'start the service that passes it to serve() or hostKinds()';
  throw new TroupeError(
    'NO_HOST',
    `no running service hosts the kind ${kind}, so its objects are read-only: ${fix}`,
  );
}
