// The application of the recovery spec in memory: two replicas, a web tier and a client, with or without a cluster.
import { startHost } from '../../../actors/host.ts';
import { clientOf } from '../../../client/index.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { WebTier } from '../../../library/actors/web-tier.ts';
import { createHandler } from '../../../library/http/handler.ts';
import { decode, HEADER } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import type { NetworkFaults } from '../../../messaging/memory/faults.ts';
import { ManualClock, type MemoryNetwork, memoryNetwork } from '../../../messaging/memory/index.ts';
import type { Bus, Message, Random, Trace, World } from '../../../messaging/ports.ts';
import { asUserSubject, userInbox } from '../../../messaging/user-subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { teamLevel } from '../flow-control.ts';
import { BASE_KINDS } from '../kind-sets.ts';
import { grantOf, rule } from '../rbac.ts';
import { type Design, kindsOf, type Runner, SHARDS, STREAM } from './kinds.ts';
import { authorize, type Callers } from './paths.ts';
import { Process } from './process.ts';

export const OBJECTS = 'troupe_dev';
const WORK_MS = 20;
const WRITE_MS = 2;

export interface SiteOptions {
  readonly design?: Design;
  /** Each request to the API or to a mailbox takes up to this long, so that it can overtake another. */
  readonly jitterMs?: number;
  /** Runs a cluster, whose callers have limited credentials in a priority level of this size. */
  readonly level?: { readonly shares: number; readonly queueLength: number };
  /** The requests that the HTTP handler has in progress. */
  readonly httpRequests?: number;
}

/** The wall clock of all servers. */
class SteppingClock extends ManualClock {
  stepMs = 0;

  override now(): number {
    return super.now() + this.stepMs;
  }
}

export class Site {
  readonly clock = new SteppingClock();
  readonly network: MemoryNetwork;
  readonly random: Random;
  readonly replicas: { readonly process: Process; readonly replica: Replica }[] = [];
  /** Without heartbeats and leases. A write is also two messages. */
  readonly counts = { messages: 0, writes: 0 };
  /** The messages of the replies with status 429. */
  readonly refusals = new Set<string>();
  readonly warnings: string[] = [];
  /** The most handlers or invocations of one kind that one replica has run at once. */
  mostRunning = 0;
  workMs = WORK_MS;
  storeFaults: NetworkFaults = {};
  onApplied: (operation: string) => void = () => {};
  web!: Process;
  /** The replica that a fault of one replica hits, by its position. */
  readonly victim: number;
  readonly #options: SiteOptions;
  #startedReplicas = 0;

  constructor(options: SiteOptions, random: Random) {
    this.#options = options;
    this.random = random;
    this.victim = random.below(2);
    this.network = memoryNetwork({
      clock: this.clock,
      random: random.fork('network'),
      faults: this.#faults(),
    });
  }

  async start(): Promise<Callers> {
    const { design = {}, level, httpRequests } = this.#options;
    const { world } = this.#process('client');
    await jetStreamOf(world.store).createStream(STREAM.name, STREAM.subjects);
    const limited = level && (await this.#startCluster(level));
    await this.startReplica();
    await this.startReplica();
    const kinds = kindsOf(design, { name: 'client', work: async () => {}, applied() {} });
    const definitions = Object.values(kinds);
    this.web = this.#process('web');
    const web = { ...this.web.world, ...(await limited?.(this.web.world, 'web')) };
    const tier = new WebTier({ world: web, cluster: 'dev', name: 'web', definitions, credential: undefined });
    const parts = {
      ...web,
      client: clientOf({ ...web, cluster: 'dev' }),
      kinds: definitions,
      terminating: new AbortController().signal,
      source: () => tier.source,
      opened: () => tier.opened(),
      inTime: <T>(work: Promise<T>) => work,
    };
    const limits = httpRequests ? { requests: httpRequests } : {};
    const handler = createHandler(parts, { authorize, limits });
    const fetch = (url: string, init: RequestInit) =>
      new Promise<Response>((resolve, reject) => {
        init.signal?.addEventListener('abort', () => reject(init.signal!.reason));
        void this.web.run(() => handler(new Request(url, init))).then(resolve);
      });
    const own = { ...world, ...(await limited?.(world, 'client')) };
    return { kinds, clock: this.clock, client: clientOf({ ...own, cluster: 'dev' }), bus: own.bus, fetch };
  }

  async startReplica(): Promise<void> {
    const process = this.#process(`r${++this.#startedReplicas}`);
    const { world, name } = process;
    const running = { Room: 0, Job: 0 };
    const work: Runner['work'] = async (kind) => {
      running[kind] += 1;
      this.mostRunning = Math.max(this.mostRunning, running[kind]);
      await world.clock.sleep(this.workMs);
      running[kind] -= 1;
    };
    const kinds = kindsOf(this.#options.design ?? {}, { name, work, applied: (one) => this.onApplied(one) });
    const options = { world, cluster: 'dev', name, definitions: Object.values(kinds), credential: undefined };
    this.replicas.push({ process, replica: await Replica.start({ ...options, limits: { shards: SHARDS } }) });
  }

  #process(name: string): Process {
    const trace: Trace = {
      log: (level, message, fields) => {
        if (level === 'warn' || level === 'error') this.warnings.push(`${message} ${JSON.stringify(fields)}`);
      },
      with: () => trace,
    };
    return new Process(this.network, name, trace);
  }

  /** Resolves to a function that gives a process a limited credential. */
  async #startCluster({ shares, queueLength }: NonNullable<SiteOptions['level']>) {
    const { world } = this.#process('host');
    await startHost({
      world,
      cluster: 'dev',
      name: 'host',
      builtInKinds: HOST_KINDS,
      limits: { shards: SHARDS },
    });
    const administrator = clientOf({ ...world, cluster: 'dev' });
    const credentials = new UserCredentials({ world, context: { cluster: 'dev', server: '' } });
    await administrator.apply(teamLevel(shares, queueLength));
    return async (own: World, username: string) => {
      const { credential } = await credentials.issue({ username, groups: ['team'], ttlMs: 86_400_000 });
      await administrator.apply(grantOf(username, [{ ...rule('*', '*'), apiGroups: ['*'] }]));
      return { bus: limitedBus(own, credential.id) };
    };
  }

  #faults(): NetworkFaults {
    const { jitterMs } = this.#options;
    const jitter = this.random.fork('jitter');
    return {
      onMessage: (_from, _to, subject, message) => {
        if (!subject.includes('.beat.')) this.counts.messages += 1;
        if (message?.headers[HEADER.serviceErrorCode] === '429')
          this.refusals.add((decode(message.data) as Error).message);
        return jitterMs && /\.(api|mail)\./.test(subject) ? { delayMs: jitter.next() * jitterMs } : 'deliver';
      },
      onWrite: (client, bucket, key) => {
        if (bucket === OBJECTS) {
          this.counts.writes += 1;
          this.counts.messages += 2;
        }
        return this.storeFaults.onWrite?.(client, bucket, key) ?? { delayMs: WRITE_MS };
      },
      onRead: (...read) => this.storeFaults.onRead?.(...read) ?? 'ok',
      onWatch: (...entry) => this.storeFaults.onWatch?.(...entry) ?? 'ok',
    };
  }
}

const HOST_KINDS = [...BASE_KINDS, 'flowschemas', 'prioritylevelconfigurations'];

/** Sends requests to the API as the NATS adapter does for a limited credential. */
function limitedBus({ bus, clock }: World, credential: string): Bus {
  let requests = 0;
  const request: Bus['request'] = (subject, data, options) => {
    if (!subject.includes('.api.')) return bus.request(subject, data, options);
    return new Promise<Message>((resolve, reject) => {
      const inbox = `${userInbox(credential)}.${++requests}`;
      const subscription = bus.subscribe(inbox, (reply) => {
        subscription.unsubscribe();
        timer.cancel();
        resolve(reply);
      });
      const timer = clock.after(options.timeoutMs, () => {
        subscription.unsubscribe();
        reject(new TroupeError('TIMEOUT', `${subject}: no response`));
      });
      bus.publish(asUserSubject(subject, credential), data, options.headers, inbox);
    });
  };
  return new Proxy(bus, { get: (target: any, name) => (name === 'request' ? request : target[name]) });
}
