// Connects with a pod's identity, and moves to new connections whenever the node has replaced its credentials.
import { openNatsWorld } from '../../messaging/nats/connect.ts';
import type { NatsOptions } from '../../messaging/nats/index.ts';
import { RenewableBus } from '../../messaging/nats/renewable-bus.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import type { Bus, Store, Timer, Trace } from '../../messaging/ports.ts';
import { credentialOfInbox } from '../../messaging/user-subjects.ts';
import { backOff } from '../../schemas/back-off.ts';
import type { PodContext } from '../../schemas/protocols/nats-identity.ts';
import { type Accounts, busOf, storeOf } from './accounts.ts';
import { isRenewed, type PodIdentity, readPodIdentity } from './identity.ts';

/** After a change of the ServiceAccount, the node may close the previous connections within a second. */
const POLL_MS = 250;
const RETRY_MAX_MS = 10_000;
/** Previous connections are closed this long before the server would close them. */
const BEFORE_EXPIRY_MS = 1_000;
/** How long they stay open for replies if their credential does not expire. */
const LINGER_MS = 300_000;

type Ports = Pick<NatsOptions, 'clock' | 'random' | 'trace' | 'name'>;

interface Connected extends Accounts {
  readonly identity: PodIdentity;
  readonly expiresAt: number | undefined;
  readonly bus: Bus;
  /** Ends the logging of these connections. */
  readonly mute: () => void;
}

export class PodConnection {
  readonly bus: RenewableBus;
  readonly store: Store;
  readonly cluster: string;
  readonly namespace: string;
  readonly credential: string | undefined;
  readonly #ports: Ports;
  readonly #closing = new AbortController();
  #current: Connected;
  /** Stays open for the replies to its requests. */
  #previous: { readonly bus: Bus; readonly timer: Timer } | undefined;

  /** Errors: `SETUP`, and those of `connectNats`. */
  static async open(path: string, ports: Ports): Promise<PodConnection> {
    const connection = new PodConnection(await connectBoth(readPodIdentity(path), ports), ports);
    void connection.#followRenewals(path);
    return connection;
  }

  private constructor(first: Connected, ports: Ports) {
    const { cluster, namespace, inbox_prefix } = first.identity.actors;
    this.#ports = ports;
    this.#current = first;
    this.bus = new RenewableBus(first.bus, ports.clock);
    this.store = storeOf(() => this.#current);
    this.cluster = cluster;
    this.namespace = namespace;
    this.credential = credentialOfInbox(inbox_prefix);
  }

  readonly close = async (): Promise<void> => {
    this.#closing.abort();
    await Promise.all([this.#closePrevious(), this.bus.close()]);
  };

  async #followRenewals(path: string): Promise<void> {
    const { clock, trace } = this.#ports;
    const { signal } = this.#closing;
    // Not retry(): it polls for the life of the connection, and only slows down after a failure.
    for (let failures = 0; !signal.aborted; ) {
      try {
        // The usual timeout skips a dead server quickly, but also a slow one, so every other attempt waits longer.
        if (isRenewed(this.#current.identity)) await this.#renew(readPodIdentity(path), failures % 2 === 1);
        failures = 0;
      } catch (error) {
        failures += 1;
        trace.log('warn', "cannot connect with the pod's renewed credential", { message: String(error) });
      }
      await clock.sleep(backOff(failures, POLL_MS, RETRY_MAX_MS), signal);
    }
  }

  async #renew(identity: PodIdentity, waitsLonger: boolean): Promise<void> {
    const { clock } = this.#ports;
    const next = await connectBoth(identity, this.#ports, waitsLonger);
    if (this.#closing.signal.aborted) return next.bus.close();
    const { bus, expiresAt = clock.now() + LINGER_MS, mute } = this.#current;
    // The node closes connections with a previous credential, which is no reason for a warning.
    mute();
    void this.#closePrevious();
    const close = () => void this.#closePrevious();
    const timer = clock.after(Math.max(expiresAt - clock.now() - BEFORE_EXPIRY_MS, POLL_MS), close);
    this.#previous = { bus, timer };
    // It would reconnect with the new credential.
    bus.onStatus((status) => status === 'disconnected' && close());
    if (bus.status !== 'connected') close();
    this.#current = next;
    await this.bus.moveTo(next.bus);
  }

  async #closePrevious(): Promise<void> {
    const previous = this.#previous;
    this.#previous = undefined;
    previous?.timer.cancel();
    await previous?.bus.close();
  }
}

function unlessMuted(trace: Trace, isMuted: () => boolean): Trace {
  return {
    log: (...line) => (isMuted() ? undefined : trace.log(...line)),
    with: (fields) => unlessMuted(trace.with(fields), isMuted),
  };
}

async function connectBoth(identity: PodIdentity, ports: Ports, waitsLonger = false): Promise<Connected> {
  const { expiresAt } = readCreds(identity.creds, identity.actors.creds);
  // The CA signs only the cluster's servers, each also for the name that the client verifies for an IP address. So
  // the connection can fail over to a member that has joined since the credential was issued.
  const tls = identity.ca ? { ca: identity.ca } : undefined;
  let isMuted = false;
  const mute = () => (isMuted = true);
  const trace = unlessMuted(ports.trace, () => isMuted);
  const connect = ({ url, creds, inbox_prefix: inboxPrefix, tls_first: tlsFirst }: PodContext) =>
    openNatsWorld(
      { ...ports, trace, servers: url.split(','), creds, inboxPrefix, tls, tlsFirst },
      waitsLonger,
    );
  const actors = await connect(identity.actors);
  try {
    const accounts = { actors, application: await connect(identity.application) };
    return { ...accounts, identity, expiresAt, mute, bus: busOf(accounts) };
  } catch (error) {
    await actors.close();
    throw error;
  }
}
