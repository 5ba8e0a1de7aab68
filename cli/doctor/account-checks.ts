// Reports the limits of the NATS account that are too low for a cluster or service.
import { type Check, warning } from '../../daemon/checks/check.ts';
import type { Store } from '../../messaging/ports.ts';

export async function accountChecks({ jetStream }: Store, cluster: string): Promise<Check[]> {
  const shortfalls = (await jetStream?.shortfalls?.({ cluster })) ?? [];
  return shortfalls.map(({ found, fix }) => warning('account', found, fix));
}
