// Exposes Services as NATS subjects. Each ready local pod of such a Service is an instance of a NATS micro service, so
// a request goes directly to a node with a ready pod, and `nats micro` lists every pod. Requests in flight still get
// replies after a pod stops being ready. `requests.ask` sends a NATS request to a pod.
import { asTroupeError, HEADER, respondError } from '../../../../../messaging/envelope.ts';
import type { Message, Subscription, World } from '../../../../../messaging/ports.ts';
import { serveMicroService } from '../../../../../messaging/service.ts';
import type { Subjects } from '../../../../../messaging/subjects.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import { RequestRate } from '../../../../../schemas/service/request-rate.ts';
import { VERSION } from '../../../../../schemas/version.ts';
import type { PodRequests } from '../../../ports/pod-requests.ts';
import type { ServiceView } from '../../../ports/services.ts';
import type { AgentLimits } from '../../limits.ts';
import { type SubjectBackend, subjectBackendsOn } from './backends.ts';
import { MAX_HEADER_BYTES, podResponseHeaders, toPodMessage, toPodRequest } from './http.ts';

export interface ServiceSubjectsOptions {
  readonly world: Pick<World, 'bus' | 'clock' | 'random' | 'trace'>;
  readonly subjects: Subjects;
  readonly node: string;
  readonly services: ServiceView;
  readonly requests: PodRequests;
  /** The IP of a pod on this node. Users can write EndpointSlices, so requests are only sent to these addresses. */
  readonly addressOf: (uid: string) => string | undefined;
  readonly limits: Pick<AgentLimits, 'subjectTimeoutMs' | 'maxSubjectRequests'>;
}

export class ServiceSubjects {
  private readonly options: ServiceSubjectsOptions;
  /** By Service key, then by backend. */
  private readonly subscriptions = new Map<string, Map<string, Subscription>>();
  /** By Service key, until the Service is deleted. */
  private readonly rates = new Map<string, RequestRate>();
  private stopListening: () => void = () => {};
  private inFlight = 0;

  constructor(options: ServiceSubjectsOptions) {
    this.options = options;
  }

  start(): void {
    const { services } = this.options;
    this.stopListening = services.onChange((key) => this.reconcile(key));
    for (const key of [...services.keys()]) this.reconcile(key);
  }

  stop(): void {
    this.stopListening();
    for (const members of this.subscriptions.values())
      for (const member of members.values()) void member.drain();
    this.subscriptions.clear();
  }

  requestsPerSecond(key: string): number {
    return this.rates.get(key)?.perSecond(this.options.world.clock.monotonic()) ?? 0;
  }

  private reconcile(key: string): void {
    const { services, node } = this.options;
    if (!services.service(key)) this.rates.delete(key);
    const wanted = new Map(
      subjectBackendsOn(node, services.service(key), services.slices(key)).map((one) => [
        JSON.stringify(one),
        one,
      ]),
    );
    const members = this.subscriptions.get(key) ?? new Map<string, Subscription>();
    for (const [name, member] of members) {
      if (wanted.has(name)) continue;
      members.delete(name);
      void member.drain();
    }
    for (const [name, one] of wanted) if (!members.has(name)) members.set(name, this.serve(key, one));
    if (members.size > 0) this.subscriptions.set(key, members);
    else this.subscriptions.delete(key);
  }

  private serve(key: string, backend: SubjectBackend): Subscription {
    const { world, subjects, node } = this.options;
    const [namespace = '', name = ''] = key.split('/');
    const root = subjects.service(namespace, name);
    const description = {
      name: `svc_${namespace}_${name}`,
      version: VERSION,
      description: `The Service ${key} over ${backend.protocol.toUpperCase()}, as pod ${backend.pod} on node ${node}`,
      metadata: { service: key, pod: backend.pod, node },
      endpoints: [
        { name: 'root', subject: root },
        { name: 'path', subject: `${root}.>` },
      ],
    };
    const rate = this.rates.get(key) ?? new RequestRate();
    this.rates.set(key, rate);
    return serveMicroService(world.bus, world, description, (message) => {
      rate.add(world.clock.monotonic());
      void this.forward(message, root, backend);
    });
  }

  private async forward(message: Message, root: string, backend: SubjectBackend): Promise<void> {
    const { requests, limits, addressOf, world } = this.options;
    const { bus, trace } = world;
    let isCounted = false;
    try {
      if (this.inFlight >= limits.maxSubjectRequests) {
        const text = `node ${this.options.node} already has ${limits.maxSubjectRequests} requests in flight`;
        throw new TroupeError('TOO_MANY_REQUESTS', text);
      }
      this.inFlight += 1;
      isCounted = true;
      if (addressOf(backend.uid) !== backend.host) {
        throw new TroupeError(
          'UNAVAILABLE',
          `pod "${backend.pod}" is not running on this node at ${backend.host}`,
        );
      }
      const maxBytes = bus.maxPayloadBytes - MAX_HEADER_BYTES - 1_024;
      const target = {
        host: backend.host,
        port: backend.port,
        timeoutMs: this.timeoutOf(message),
        maxBytes,
      };
      if (backend.protocol === 'nats') {
        const { body, headers } = await requests.ask({ ...toPodMessage(message, root), ...target });
        message.respond(body, headers);
        return;
      }
      const response = await requests.request({ ...toPodRequest(message, root), ...target });
      message.respond(response.body, podResponseHeaders(response));
    } catch (error) {
      try {
        respondError(message, asTroupeError(error));
      } catch (cause) {
        trace.log('warn', 'failed to reply to a Service request', { error: String(cause) });
      }
    } finally {
      if (isCounted) this.inFlight -= 1;
    }
  }

  /** The sender's timeout if it sets one, capped at `subjectTimeoutMs`. */
  private timeoutOf({ headers }: Message): number {
    const { subjectTimeoutMs } = this.options.limits;
    const requestedMs = Number(headers[HEADER.timeout]);
    return Number.isFinite(requestedMs) && requestedMs >= 1
      ? Math.min(requestedMs, subjectTimeoutMs)
      : subjectTimeoutMs;
  }
}
