// The plan in `up.json`. That of 0.1.0 has no `flags`, and those up to 0.8.0 have no `location`.
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { lastServerDirectory } from '../../daemon/state/former-path.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import { orElse } from '../../schemas/errors.ts';
import { type Flags, flagsOf, type Settings } from './flags.ts';

interface StoredPlan extends Settings {
  readonly embedded?: true;
  readonly flags?: Flags;
  readonly location?: string;
}

/** Returns `plan` itself if it lacks nothing. Writes nothing, so that a command without the lock can call it. */
export function currentPlan<Plan extends StoredPlan>(plan: Plan, directory: string): Plan {
  return withLocation(plan.flags || plan.embedded ? plan : { ...plan, flags: flagsOf(plan) }, directory);
}

/** Until nats-server starts again, its configuration has the path at which it last ran. */
function withLocation<Plan extends StoredPlan>(plan: Plan, directory: string): Plan {
  if (plan.runtime !== 'containerd' || plan.location !== undefined) return plan;
  const server = lastServerDirectory(join(directory, 'nats'));
  return server ? { ...plan, location: dirname(server) } : plan;
}

/** Leaves a file that is no plan, which its reader reports. */
export function storeCurrentPlan(directory: string): void {
  const file = join(directory, 'up.json');
  const stored = orElse(undefined, () => JSON.parse(readFileSync(file, 'utf8')) as StoredPlan | null);
  if (stored?.runtime === undefined) return;
  const plan = currentPlan(stored, directory);
  if (plan !== stored) writeDurablySync(file, `${JSON.stringify(plan, null, 2)}\n`);
}
