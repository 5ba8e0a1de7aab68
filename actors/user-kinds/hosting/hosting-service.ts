// A host's subscription for the services that host kinds. It authenticates each request by its subject, limits the
// requests in flight of each credential, and calls the handler of the operation.

import { asTroupeError, respondError } from '../../../messaging/envelope.ts';
import type { Bucket, Message, Subscription } from '../../../messaging/ports.ts';
import { SERVICE_GROUP } from '../../../messaging/service.ts';
import { parseHosting } from '../../../messaging/subjects.ts';
import { userInbox } from '../../../messaging/user-subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { activeCredential, userOf } from '../../access/credentials.ts';
import { type Host, type OpenBuckets, streamErrorHeaders } from '../../resources/index.ts';
import type { Caller } from './caller.ts';
import { admitForService } from './cluster-admission.ts';
import { changesAfter, checkNeeds, objectsPage, scanPage } from './feed-handler.ts';
import { relayPublishes, relayRequest } from './message-relay.ts';
import { decodeParts, encodeParts, type Opened, type Operation, type Part } from './protocol.ts';
import { withSharedLeases } from './shared-leases.ts';
import { relayStoreRequest, streamLeases } from './store-relay.ts';
import { relayStreamRequest } from './stream-relay.ts';

/** Added to the size of each request in flight, so that the byte limit also bounds their number. */
const OVERHEAD_BYTES = 4_096;
/** A lease watch is long-lived, and holds the leases that it has not sent yet. */
const WATCH_BYTES = 256 * 1024;

export class HostingService {
  private readonly host: Host;
  private readonly opened: OpenBuckets;
  private readonly buckets: Readonly<Record<'objects' | 'leases' | 'events', Bucket>>;
  private readonly closing = new AbortController();
  private readonly inFlight = new Set<Promise<void>>();
  /** By credential. */
  private readonly pendingBytes = new Map<string | undefined, number>();
  private subscription: Subscription | undefined;

  constructor(host: Host, opened: OpenBuckets) {
    this.host = host;
    this.opened = opened;
    this.buckets = { ...withSharedLeases(opened).buckets, objects: host.bucket };
  }

  /** Serves until the host stops. */
  start(): void {
    const { world, subjects, stopped } = this.host;
    const accept = (message: Message) => {
      const done: Promise<void> = this.serve(message)
        .catch((error) => world.trace.log('warn', 'failed to send a response', { message: String(error) }))
        .finally(() => this.inFlight.delete(done));
      this.inFlight.add(done);
    };
    this.subscription = world.bus.subscribe(subjects.hostings, accept, { queue: SERVICE_GROUP });
    this.host.peers.followReplicas(stopped);
    stopped.addEventListener('abort', () => {
      this.subscription?.unsubscribe();
      this.closing.abort();
    });
  }

  /** Leaves new requests to the other hosts, and answers those in flight. A connected service always has one. */
  async drain(): Promise<void> {
    if (this.inFlight.size === 0) return this.subscription?.unsubscribe();
    const finish = async () => {
      await this.subscription?.drain();
      this.closing.abort();
      await Promise.all(this.inFlight);
    };
    await this.host.ownership.withHandoverTimeout(finish());
  }

  private async serve(message: Message): Promise<void> {
    const { credential, operation } = parseHosting(message.subject);
    // NATS does not check reply subjects, and the host would publish there with its own permissions.
    if (!message.reply || (credential && !message.reply.startsWith(`${userInbox(credential)}.`))) return;
    const bytes = message.data.length + (operation === 'leases' ? WATCH_BYTES : OVERHEAD_BYTES);
    try {
      if (this.addPending(credential, bytes) > this.host.limits.requestBytes)
        throw new TroupeError('UNAVAILABLE', 'this service has too many requests in flight');
      const caller = await this.authenticate(credential);
      const parts = await this.handle(operation as Operation, caller, message);
      if (parts) message.respond(encodeParts(parts));
    } catch (error) {
      if (operation === 'leases') message.respond(new Uint8Array(), streamErrorHeaders(asTroupeError(error)));
      else respondError(message, asTroupeError(error));
    } finally {
      this.addPending(credential, -bytes);
    }
  }

  private addPending(credential: string | undefined, bytes: number): number {
    const total = (this.pendingBytes.get(credential) ?? 0) + bytes;
    if (total > 0) this.pendingBytes.set(credential, total);
    else this.pendingBytes.delete(credential);
    return total;
  }

  /** A host that may have missed a revocation or a change refuses the request. */
  private async authenticate(credential: string | undefined): Promise<Caller | undefined> {
    const { host } = this;
    if (!host.hasRecentHeartbeat || !host.view.isSynced)
      throw new TroupeError(
        'UNAVAILABLE',
        `host "${host.name}" was paused or disconnected: retry the request`,
      );
    if (credential === undefined) return undefined;
    await host.view.freshness.ensureRecent();
    const found = await activeCredential(host, credential);
    if (found.service) return { credential, grant: found.service, user: userOf(found) };
    throw new TroupeError('FORBIDDEN', 'this credential may not host kinds: use "troupe credential create"');
  }

  /** Resolves to undefined if the handler has replied itself. */
  private async handle(
    operation: Operation,
    caller: Caller | undefined,
    message: Message,
  ): Promise<readonly Part[] | undefined> {
    const { host, buckets } = this;
    const { signal } = this.closing;
    const parts = decodeParts(message.data);
    const [part] = parts;
    if (typeof part?.head !== 'object' || part.head === null)
      throw new TroupeError('BAD_REQUEST', 'the request has no arguments');
    switch (operation) {
      case 'open': {
        if (caller) await checkNeeds(host, caller, part);
        const { release = 0, process } = host.peers.oldest('') ?? {};
        const { settings } = this.opened;
        const head: Opened = { settings, grant: caller?.grant, troupe: release, process };
        return [{ head }];
      }
      case 'objects':
        return objectsPage(host, caller, part);
      case 'changes':
        return changesAfter(host, caller, part, signal);
      case 'scan':
        return scanPage(host, caller, part);
      case 'admit':
        return [await admitForService(host, caller, part)];
    }
    if (!caller) throw new TroupeError('BAD_REQUEST', `"${operation}" is only for limited credentials`);
    switch (operation) {
      case 'store':
        return relayStoreRequest(host, buckets, caller, part);
      case 'leases':
        return void (await streamLeases(host, buckets.leases, caller, { part, message, signal }));
      case 'request':
        return [await relayRequest(host, caller, part)];
      case 'stream':
        return relayStreamRequest(host, caller, part, signal);
      case 'publish':
        return relayPublishes(host, caller, parts);
      default:
        throw new TroupeError('BAD_REQUEST', `unknown hosting operation "${operation}"`);
    }
  }
}
