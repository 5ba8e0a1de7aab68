// Names what a restart of the private nats-server costs the user, before it happens.

import { clientOf } from '../../client/index.ts';
import { loadContext } from '../../daemon/context.ts';
import { readMembership } from '../../daemon/members/list.ts';
import type { ClusterPlan, StateDirectory } from '../../daemon/state/state-directory.ts';
import { isUserStream, StoreAccounts, type StoredStream } from '../../daemon/store/inventory.ts';
import { nameList, streamList } from '../../daemon/store/saved-stream.ts';
import { serverProcesses } from '../../daemon/supervision/roles.ts';
import { declaredGrant, isExempt } from '../../schemas/access/nats-grant.ts';
import type { Event } from '../../schemas/event.ts';
import { requireConsent } from '../confirm.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';

export interface NatsRestart {
  readonly command: string;
  readonly yes: boolean | undefined;
  readonly paths: StateDirectory;
  readonly plan: ClusterPlan;
  /** True if the server gets another address or port. */
  readonly moves: boolean;
  /** What restarts the server, such as `this`. */
  readonly cause: string;
}

/** Asks only if messages would be lost. Errors: those of `requireConsent`. */
export async function confirmNatsRestart(session: Session, restart: NatsRestart): Promise<void> {
  const { command, yes, paths, moves, cause } = restart;
  if (serverProcesses(paths.nats).length === 0) return;
  if (moves) await namePodsThatRestart(session, restart);
  const details = await streamsOnlyInMemory(session, restart).then(
    (lost) => (lost.length > 0 ? [`Streams and buckets that are only in memory: ${streamList(lost)}`] : []),
    ({ message }: Error) => [`The streams and buckets in memory cannot be listed: ${message}`],
  );
  const effect = `${cause} restarts nats-server, which loses the messages in its memory`;
  if (details.length > 0) await requireConsent(session.io, { command, yes, details, effect });
}

/** The user's streams that have messages in the memory of `server` alone. A standalone server needs no name. Pure. */
export function lostWithServer(streams: readonly StoredStream[], server?: string): StoredStream[] {
  return streams
    .filter((one) => isUserStream(one) && one.config.storage === 'memory' && one.state.messages > 0)
    .filter(({ holders }) => server === undefined || holders.every((holder) => holder === server));
}

async function streamsOnlyInMemory({ clock, io }: Session, { paths, plan }: NatsRestart) {
  const membership = readMembership(paths.nats);
  const urls = (await loadContext(paths.context))!.server.split(',');
  const store = { directory: paths.nats, cluster: plan.cluster, clock, signal: io.signal };
  await using accounts = new StoreAccounts(store, urls);
  if (!membership?.replicated) return lostWithServer(await accounts.inventory(1));
  return lostWithServer(await accounts.inventory(), membership.self);
}

/** A pod that does not use its node's proxy has the server's address in its variables. */
async function namePodsThatRestart(session: Session, { command, paths, plan }: NatsRestart): Promise<void> {
  await asAdministrator(session, paths.directory, `troupe ${command}`, async ({ world }) => {
    await using client = clientOf({ ...world, cluster: plan.cluster });
    const accounts = (await client.list('serviceaccounts')).items
      .filter((account) => isExempt(account.metadata.annotations) && declaredGrant(account))
      .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
    // Such a pod is older than the isolation of its account.
    const events = (await client.list('events', { fieldSelector: 'reason=NotIsolated' })).items as Event[];
    const older = events.map(({ involvedObject }) => involvedObject?.uid);
    const pods = (await client.list('pods', { fieldSelector: 'status.phase=Running' })).items
      .filter(
        ({ metadata: { namespace, uid }, spec }) =>
          accounts.includes(`${namespace}/${spec?.serviceAccountName ?? 'default'}`) || older.includes(uid),
      )
      .map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
    const text = 'these pods are not isolated in NATS, so their containers restart with its new address';
    if (pods.length > 0) session.warn(`WARNING: ${text}: ${nameList(pods)}`);
  }).catch(({ message }: Error) => session.warn(`WARNING: cannot list the pods that restart: ${message}`));
}
