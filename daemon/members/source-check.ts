// Verifies the source of a rebuild while the members have no quorum. JetStream serves no reads then, but a server still
// delivers messages. So the damaged member asks the source's supervisor, which checks a copy of its own files against
// the checkpoints of both.
import { once } from 'node:events';
import { gunzipSync, gzipSync } from 'node:zlib';
import { decode, encode } from '../../messaging/envelope.ts';
import type { Bus, Message } from '../../messaging/ports.ts';
import { retry } from '../../messaging/retry.ts';
import { hasCode } from '../../schemas/errors.ts';
import { type PrivateStore, withConnection } from '../store/maintenance.ts';
import {
  compareWithCheckpoint,
  damageOf,
  describeDamage,
  type Expectation,
} from '../store/replica-damage.ts';
import { type ClusterMember, type Membership, ownEntry, readMembership, urlOf } from './list.ts';
import { credentialsFor } from './list-store.ts';
import { peerId } from './replication.ts';
import { readStoppedReplicas, type StoppedReplica } from './stopped-replica.ts';

const CHECK_MS = 120_000;
const RECONNECT_MS = 1_000;
/** A waiting member asks every few seconds, and a check reads the whole replica. So a refusal is repeated this long. */
const REFUSAL_MS = 15_000;

export interface SourceRequest {
  readonly stream: string;
  /** The last revision that the damaged member knows of. */
  readonly reached: number;
  readonly expected?: Expectation;
}

const subjectOf = ({ server }: ClusterMember): string => `$TROUPE.replica.check.${peerId(server)}`;

function withBus<T>(store: PrivateStore, member: ClusterMember, work: (bus: Bus) => Promise<T>): Promise<T> {
  const url = urlOf(member);
  const credentials = credentialsFor(store.directory, [url], 'admin');
  return withConnection(store, { url, credentials }, ({ bus }) => work(bus));
}

/** Resolves to the reason why that member's replica cannot be the source, if any. */
export function checkSource(
  store: PrivateStore,
  member: ClusterMember,
  request: SourceRequest,
  signal: AbortSignal,
): Promise<string | undefined> {
  return withBus(store, member, async (bus) => {
    const whole = gzipSync(encode(request));
    const body =
      whole.length <= bus.maxPayloadBytes ? whole : gzipSync(encode({ ...request, expected: undefined }));
    const cancel = () => void bus.close();
    signal.addEventListener('abort', cancel);
    try {
      const { data } = await bus.request(subjectOf(member), body, { timeoutMs: CHECK_MS });
      const { problem } = decode(data) as { problem: string | null };
      return problem === null ? undefined : `the replica of member "${member.name}" ${problem}`;
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
      return `member "${member.name}" did not verify its replica: it must be running`;
    } finally {
      signal.removeEventListener('abort', cancel);
    }
  });
}

/** Answers {@link checkSource} until `signal` is aborted. Never rejects. */
export async function serveSourceChecks(
  store: PrivateStore,
  membership: Membership,
  signal: AbortSignal,
): Promise<void> {
  const { directory, clock } = store;
  const own = ownEntry(membership)!;
  let last: { readonly replicas: StoppedReplica[]; readonly atMs: number } | undefined;
  let reading: Promise<StoppedReplica[]> | undefined;
  const check = async ({ data }: Message): Promise<string | null> => {
    const request = decode(gunzipSync(data)) as SourceRequest;
    const known = last && clock.monotonic() - last.atMs < REFUSAL_MS && problemOf(last.replicas, request);
    if (known) return known;
    reading ??= readStoppedReplicas(store, readMembership(directory)!).finally(() => {
      reading = undefined;
    });
    const replicas = await reading;
    const problem = problemOf(replicas, request);
    last = problem ? { replicas, atMs: clock.monotonic() } : undefined;
    return problem;
  };
  const answer = (message: Message) =>
    void check(message)
      .catch((error: Error) => `could not be checked: ${error.message}`)
      .then((problem) => message.respond(encode({ problem })))
      // The member asks again.
      .catch(() => {});
  await retry({ clock, delayMs: RECONNECT_MS }, signal, () =>
    withBus(store, own, async (bus) => {
      bus.subscribe(subjectOf(own), answer);
      if (!signal.aborted) await once(signal, 'abort');
      await reading;
    }),
  ).catch(() => {});
}

function problemOf(
  replicas: readonly StoppedReplica[],
  { stream, reached, expected }: SourceRequest,
): string | null {
  const { replica, damage: own } = replicas.find((one) => one.stream === stream)!;
  const damage = own ?? (expected && damageOf(compareWithCheckpoint(replica, expected, reached), 0));
  if (damage) return `is damaged too: ${describeDamage(damage)}`;
  return replica.last < reached ? `ends at revision ${replica.last}, before ${reached}` : null;
}
