// The clients of a simulated cluster. Each creates, patches, applies and deletes pods and adds to counters, one request
// at a time, and records the acknowledgements. It retries with the same request id until it gets a reply or times out.
// A request that timed out may or may not have been applied.
import { KERNEL_LIMITS } from '../../../actors/resources/index.ts';
import { Router } from '../../../actors/runtime/index.ts';
import type { SimProcess } from '../../../lab/sim/process.ts';
import { decode, decodeReply, encode, HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Random } from '../../../messaging/ports.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { hasCode, type TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Invariants } from './invariants.ts';
import { alarmId, counterId, NAMESPACE } from './kinds.ts';
import { POOL, serviceRequest } from './service-requests.ts';
import { podOf, SERVICES, SETTINGS, serviceOf } from './shapes.ts';
import { CLASSES, type ClientRequest, storageRequest } from './storage-requests.ts';
import type { Swarm } from './swarm.ts';

export interface ClientOptions {
  readonly process: SimProcess;
  readonly cluster: string;
  readonly index: number;
  readonly swarm: Swarm;
  readonly random: Random;
  readonly invariants: Invariants;
}

/** A request is retried for this long. */
const RETRY_TIMEOUT_MS = 20_000;
const ATTEMPT_TIMEOUT_MS = 4_000;
/** The share of requests for Services, if the swarm has Services. */
const SERVICE_SHARE = 0.2;
const PLURALS: Readonly<Record<string, string>> = {
  ConfigMap: 'configmaps',
  Service: 'services',
  StorageClass: 'storageclasses',
};

export class SimClient {
  /** Additions that were acknowledged, by counter. */
  readonly added = new Map<string, string[]>();
  requests = 0;
  /** The uids of the pods whose deletion was acknowledged. */
  readonly removed = new Set<string>();
  private readonly options: ClientOptions;
  private readonly router: Router;
  /** A separate random generator for Service requests. Undefined if the swarm has no Services. */
  private readonly serviceRandom: Random | undefined;
  private stopped = false;
  private sequence = 0;

  constructor(options: ClientOptions) {
    const { process, cluster, swarm, random } = options;
    const { bus, clock } = process.world;
    this.options = options;
    const limits = { ...KERNEL_LIMITS, shards: swarm.shards };
    const ids = random.fork('ids');
    this.serviceRandom = swarm.services && swarm.realAgents ? random.fork('services') : undefined;
    this.router = new Router({ bus, clock, subjects: subjectsOf(cluster), limits, newId: () => ids.uuid() });
  }

  stop(): void {
    this.stopped = true;
  }

  async run(): Promise<void> {
    const { process, random, swarm } = this.options;
    await this.createFixtures();
    while (!this.stopped) {
      await process.clock.sleep(random.next() * 2 * swarm.requestIntervalMs);
      if (!this.stopped) await this.act();
    }
  }

  /** Creates the Services and their pool, the StorageClasses, counters and alarms. Only client 0 does this. */
  private async createFixtures(): Promise<void> {
    const { index, random, swarm, process } = this.options;
    if (index !== 0) return;
    const services = this.serviceRandom ? [...Object.values(SERVICES).map(serviceOf), POOL] : [];
    for (const body of [...services, ...(swarm.storageShare > 0 ? CLASSES : [])]) {
      const { name, namespace = '' } = body.metadata;
      const id = { plural: PLURALS[body.kind]!, namespace, name };
      // The initial namespaces may not exist yet.
      while (!this.stopped && !(await this.request('apply', id, body))) {
        await process.clock.sleep(swarm.requestIntervalMs);
      }
    }
    for (let n = 0; n < swarm.counters; n += 1)
      await this.applyUntilAcknowledged(counterId(`c${n}`), 'Counter', {});
    for (let n = 0; n < swarm.alarms; n += 1) {
      const spec = {
        everyMs: 1_000 + random.below(9_000),
        times: 2 + random.below(6),
        counter: `c${random.below(swarm.counters)}`,
      };
      await this.applyUntilAcknowledged(alarmId(`a${n}`), 'Alarm', spec);
    }
  }

  private async applyUntilAcknowledged(id: ActorId, kind: string, spec: object): Promise<void> {
    const body = {
      apiVersion: 'lab.troupe.dev/v1',
      kind,
      metadata: { name: id.name, namespace: NAMESPACE },
      spec,
    };
    while (!this.stopped) {
      const done = await this.attempt(() =>
        this.router.ask(id, { type: 'object.apply', body }, { from: 'lab' }),
      );
      if (done) return;
    }
  }

  private async act(): Promise<void> {
    const { random, swarm } = this.options;
    const name = `p${random.below(swarm.pods)}`;
    const draw = random.next();
    this.requests += 1;
    if (this.serviceRandom && this.serviceRandom.next() < SERVICE_SHARE)
      await this.sendRequest(serviceRequest(this.serviceRandom));
    else if (swarm.storageShare > 0 && random.next() < swarm.storageShare)
      await this.sendRequest(storageRequest(random));
    else if (random.next() < swarm.configMapShare) await this.configure();
    else if (draw < 0.3) await this.add(`c${random.below(swarm.counters)}`);
    else if (draw < 0.6) await this.create(name);
    else if (draw < 0.8) await this.patch(name);
    else await this.remove(name);
  }

  private async add(counter: string): Promise<void> {
    this.sequence += 1;
    const op = `${this.options.index}.${this.sequence}`;
    const event = { type: 'counter.add', op };
    const reply = await this.attempt(() => this.router.ask(counterId(counter), event, { from: 'lab' }));
    if (!reply) return;
    const known = this.added.get(counter) ?? [];
    this.added.set(counter, [...known, op]);
  }

  private async create(name: string): Promise<void> {
    const { random, swarm } = this.options;
    const shape = swarm.shapes[random.below(swarm.shapes.length)]!;
    await this.request(random.next() < 0.5 ? 'create' : 'apply', podId(name), podOf(shape, name, random));
  }

  /** All clients write the same ConfigMap, and the last write wins. */
  private async configure(): Promise<void> {
    this.sequence += 1;
    const data = { version: `${this.options.index}.${this.sequence}` };
    const metadata = { name: SETTINGS, namespace: NAMESPACE };
    const body = { apiVersion: 'v1', kind: 'ConfigMap', metadata, data };
    await this.request('apply', { plural: 'configmaps', namespace: NAMESPACE, name: SETTINGS }, body);
  }

  private async sendRequest({ verb, plural, name, body }: ClientRequest): Promise<void> {
    const namespace = plural === 'persistentvolumes' ? '' : NAMESPACE;
    await this.request(verb, { plural, namespace, name }, body);
  }

  private async patch(name: string): Promise<void> {
    const { index, invariants } = this.options;
    this.sequence += 1;
    const label = `seq-${index}`;
    const value = this.sequence;
    const patched = await this.request('patch', podId(name), {
      metadata: { labels: { [label]: String(value) } },
    });
    if (patched?.metadata.uid) invariants.patched(patched.metadata.uid, label, value);
  }

  private async remove(name: string): Promise<void> {
    const { random } = this.options;
    const options = random.next() < 0.3 ? { gracePeriodSeconds: 0 } : {};
    const deleted = await this.request('delete', podId(name), options);
    if (deleted?.metadata.uid) this.removed.add(deleted.metadata.uid);
  }

  /** Sends one request through the NATS API. Resolves to the object if the request was acknowledged. */
  private async request(verb: string, id: ActorId, body: object): Promise<KubeObject | undefined> {
    const { process, cluster, invariants, random } = this.options;
    const { bus, clock } = process.world;
    const subject = subjectsOf(cluster).api(verb, id);
    const headers = { [HEADER.id]: random.uuid(), [HEADER.from]: 'client' };
    const until = clock.monotonic() + RETRY_TIMEOUT_MS;
    while (clock.monotonic() < until && !this.stopped) {
      const reply = await this.attempt(() =>
        bus.request(subject, encode(body), { timeoutMs: ATTEMPT_TIMEOUT_MS, headers }),
      );
      if (reply) {
        const result = await this.attempt(async () => decodeReply(reply) as KubeObject);
        const { metadata } = result ?? {};
        if (result && verb !== 'delete') {
          invariants.replied(keyOf(id), metadata?.uid, Number(metadata?.resourceVersion));
        }
        if (result || !isRetriable(decode(reply.data))) return result;
      }
      await clock.sleep(100 + random.below(400));
    }
    return undefined;
  }

  private async attempt<T>(send: () => Promise<T>): Promise<T | undefined> {
    try {
      return await send();
    } catch (error) {
      const { code } = error as TroupeError;
      if (code === 'INTERNAL' || !hasCode(error, code)) {
        const { invariants } = this.options;
        invariants.check(
          false,
          'no request fails with an internal error',
          'an operating error',
          String(error),
        );
      }
      return undefined;
    }
  }
}

function podId(name: string): ActorId {
  return { plural: 'pods', namespace: NAMESPACE, name };
}

function isRetriable(status: unknown): boolean {
  return [503, 504, 429].includes(Number((status as { code?: number }).code));
}
