// Renews the credential of a joined process over its own connection, halfway through the credential's lifetime. When
// the old credential expires, the server closes the connection, and the process reconnects with the new file.

import { readFileSync } from 'node:fs';
import type { JoinReply } from '../../actors/cluster/joining/join-handler.ts';
import { asTroupeError, decodeReply, encode, respondError } from '../../messaging/envelope.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import type { Member } from '../../messaging/permissions.ts';
import type { Bus, Clock, Trace } from '../../messaging/ports.ts';
import { exponential, retryUntilAborted } from '../../messaging/retry.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { sleepOnEitherClock } from '../../messaging/wall-clock.ts';
import { lacksSystemCredential } from '../../migrations/state-directory/system-credential.ts';
import { type Context, loadContext, saveContext } from '../context.ts';
import { AdvertisedServers } from './advertised-servers.ts';
import { saveIssuedCredentials, saveNodeCa } from './credential-files.ts';

/** Grows with each failure, so that a slow host can answer. */
const requestTimeoutMs = exponential(5_000, 40_000);
const retryDelayMs = exponential(500, 60_000);
/** The credential's file is read at least this often, because a renewal on request replaces it. */
const MAX_SLEEP_MS = 3_600_000;
const SERVER_CHECK_MS = 5_000;

export interface RenewalOptions {
  readonly context: Context;
  /** The context file, which is updated with the server addresses in each renewal reply. */
  readonly contextFile: string;
  readonly member: Member;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
  /** The servers that NATS advertises. A change causes a renewal, whose reply updates the context file. */
  readonly advertised?: () => readonly string[];
}

/** Runs until `signal` is aborted. Returns immediately if there is no credential or it never expires. Never throws. */
export async function keepCredentialRenewed(options: RenewalOptions): Promise<void> {
  const { context, clock, trace, signal, member } = options;
  const { creds } = context;
  if (creds === undefined) return;
  const servers = new AdvertisedServers(context.server);
  const maxSleepMs = options.advertised ? SERVER_CHECK_MS : MAX_SLEEP_MS;
  // Renewals write the same files, so they run one at a time.
  const inTurn = serialQueue();
  const renewNext = (failures = 0) =>
    inTurn(async () => servers.setSaved(await renew(creds, options, requestTimeoutMs(failures))));
  renewOnRequest(options, renewNext);
  const renewIfDue = async (failures: number) => {
    const dueMs = msUntilRenewal(creds, clock.now());
    if (dueMs === undefined) return undefined;
    const isDue = dueMs <= 0 || lacksSystemCredential(member, creds);
    if (isDue || servers.needsRenewal(options.advertised?.() ?? [])) {
      await renewNext(failures);
      trace.log('info', 'the credential was renewed', { member: `${member.role}/${member.name}` });
    }
    return Math.min(Math.max(dueMs, 0), maxSleepMs);
  };
  const onRetry = (error: unknown) =>
    trace.log('warn', 'failed to renew the credential', { message: (error as Error).message });
  while (!signal.aborted) {
    const sleepMs = await retryUntilAborted({ clock, delayMs: retryDelayMs, onRetry }, signal, renewIfDue);
    if (sleepMs === undefined) return;
    await sleepOnEitherClock(clock, sleepMs, signal);
  }
}

/** A key rotation asks every joined computer to renew at once. */
function renewOnRequest({ bus, context, member, signal }: RenewalOptions, renew: () => Promise<void>): void {
  const subject = subjectsOf(context.cluster).renewNow(member.role, member.name);
  const subscription = bus.subscribe(subject, (message) => {
    renew()
      .then(() => message.respond(encode({})))
      .catch((error) => respondError(message, asTroupeError(error)))
      .catch(() => {});
  });
  signal.addEventListener('abort', () => subscription.unsubscribe(), { once: true });
}

/** Returns the milliseconds until half of the credential's lifetime has passed, or undefined if it never expires. */
function msUntilRenewal(creds: string, now: number): number | undefined {
  const { expiresAt, issuedAt } = readCreds(readFileSync(creds, 'utf8'), creds);
  return expiresAt === undefined ? undefined : issuedAt + (expiresAt - issuedAt) / 2 - now;
}

/** Returns the server URLs that the context file has afterwards. */
async function renew(creds: string, options: RenewalOptions, timeoutMs: number): Promise<string> {
  const { context, contextFile, member, bus } = options;
  const subject = subjectsOf(context.cluster).renewal(member.role, member.name);
  const message = await bus.request(subject, new Uint8Array(0), { timeoutMs });
  const joined = decodeReply(message) as JoinReply;
  const { servers = [] } = joined;
  saveIssuedCredentials(creds, joined, readCreds(readFileSync(creds, 'utf8'), creds).seed);
  const saved = (await loadContext(contextFile)) ?? context;
  // The node is becoming a member, and the file is already the administrator's.
  if (saved.creds !== creds) return saved.server;
  const server = servers.join(',') || saved.server;
  const ca = saved.ca && (joined.ca ?? saved.ca);
  if (member.role === 'node') saveNodeCa(creds, ca);
  if (server !== saved.server || ca !== saved.ca) await saveContext(contextFile, { ...context, server, ca });
  return server;
}
