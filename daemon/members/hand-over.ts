// Moves the streams and consumers that depend on a leaving member to the others. When its Raft peer is removed, NATS
// gives its replicas to other servers empty, which is safe only for a group that has a quorum without it.
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { retry } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  describeStream,
  isSameStream,
  isUserStream,
  type StoreAccounts,
  type StoredConsumer,
  type StoredStream,
} from '../store/inventory.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { type ClusterMember, MAX_REPLICAS } from './list.ts';
import { unlessRefused } from './list-store.ts';
import { copyTimeMs, currentReplicas, peersOf } from './replication.ts';

/** Can be repeated after an interruption. `running` is the number of members that respond. Errors: `SETUP`. */
export async function handOver(
  { clock, signal }: PrivateStore & { readonly signal: AbortSignal },
  accounts: StoreAccounts,
  { name, server }: ClusterMember,
  running: number,
): Promise<void> {
  for (const stream of await accounts.inventory(running)) {
    if (!stream.holders.includes(server)) continue;
    const admin = await accounts.admin(stream.account);
    const untilDone = (step: (now: StoredStream) => Promise<boolean>) =>
      retry(unlessRefused(clock, copyTimeMs([stream])), signal, async () => {
        const now = (await accounts.inventory(running)).find((one) => isSameStream(one, stream));
        if (now && !(await step(now))) throw new TroupeError('TIMEOUT', 'the copy has not finished');
      }).catch((cause: Error) => {
        const text = `cannot remove member "${name}": ${describeStream(stream)} was not handed over`;
        throw new TroupeError('SETUP', `${text}: ${cause.message}`, { cause });
      });
    if (stream.config.num_replicas < MAX_REPLICAS) {
      await untilDone((now) => moveStream(admin, stream, now, server));
      continue;
    }
    // The health check before a removal compares the replicas of Troupe's own streams.
    if (isUserStream(stream) && !isCopied(stream, stream, server))
      await untilDone(async (now) => isCopied(stream, now, server));
    for (const consumer of stream.consumers.filter((one) => dependsOn(one, server)))
      await untilDone((now) => moveConsumer(admin, consumer, now, server));
  }
}

/** A leader reports a follower as current while it still copies the stream, so each must report its own sequence. */
function isCopied(before: StoredStream, now: StoredStream, leaving: string): boolean {
  const assigned = now.cluster?.leader ? peersOf(now) : now.holders;
  const staying = now.holders.filter((server) => server !== leaving && assigned.includes(server));
  return staying.every((server) => now.sequences[server]! >= before.state.last_seq);
}

const dependsOn = ({ holders }: StoredConsumer, server: string): boolean =>
  holders.includes(server) && holders.length < MAX_REPLICAS;

/** NATS adds a replica of the stream and its consumers, and drops the old one once that has caught up. */
async function moveStream(
  admin: NatsAdmin,
  before: StoredStream,
  now: StoredStream,
  server: string,
): Promise<boolean> {
  if (!now.holders.includes(server))
    return currentReplicas(now).length > 0 && now.state.last_seq >= before.state.last_seq;
  const peers = peersOf(now);
  if (peers.includes(server) && peers.length <= now.config.num_replicas)
    await admin.moveStream(now.accountKey, now.name, server);
  return false;
}

/**
 * NATS cannot move a consumer before 2.15. So it gets all the stream's replicas and another leader. If it had one
 * replica, it then returns to one, which stays on the leader.
 */
async function moveConsumer(
  admin: NatsAdmin,
  { name, config }: StoredConsumer,
  stream: StoredStream,
  server: string,
): Promise<boolean> {
  const now = stream.consumers.find((one) => one.name === name);
  if (!now?.holders.includes(server)) return true;
  const scale = (num_replicas: number) =>
    admin.saveConsumer(stream.name, { name, config: { ...now.config, num_replicas } });
  const { num_replicas: all } = stream.config;
  // The return to one replica has started.
  if (now.config.num_replicas === 1 && now.cluster?.leader !== server) return false;
  if (now.config.num_replicas !== all) await scale(all);
  else if (currentReplicas(now).length < all) return false;
  else if (now.cluster?.leader === server) await admin.stepDownConsumer(stream.name, name);
  else if ((config.num_replicas ?? 0) > 1) return true;
  else await scale(1);
  return false;
}
