// What the actions of `troupe member` share: the member on this computer, and a client of its cluster.

import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import type { Membership } from '../../daemon/members/list.ts';
import type { ClusterPlan, StateDirectory } from '../../daemon/state/state-directory.ts';
import type { PrivateStore } from '../../daemon/store/maintenance.ts';
import type { World } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { Session } from '../session.ts';

const CONNECT_MS = 5_000;

export interface LocalMember {
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
  readonly store: PrivateStore & { readonly signal: AbortSignal };
  /** Undefined if no member was ever invited. */
  readonly membership: Membership | undefined;
}

export async function withClient<T>(
  { clock, io }: Session,
  { paths, plan }: LocalMember,
  requestTimeoutMs: number,
  work: (client: Client, world: World) => Promise<T>,
): Promise<T> {
  const options = {
    name: 'troupe member',
    clock,
    trace: silentTrace,
    signal: io.signal,
    withinMs: CONNECT_MS,
  };
  const { world, nats } = await connectWithContext({ ...options, contextFile: paths.context });
  try {
    await using client = clientOf({ ...world, cluster: plan.cluster, requestTimeoutMs });
    return await work(client, world);
  } finally {
    await nats.close();
  }
}
