// Exposes Services as NATS subjects. Each ready local pod of such a Service is an instance of a NATS micro service, so
// a request goes directly to a node with a ready pod, and `nats micro` lists every pod. Requests in flight still get
// replies after a pod stops being ready.
import { asTroupeError, HEADER, respondError } from '../../../../../messaging/envelope.ts';
import type { Message, Subscription, World } from '../../../../../messaging/ports.ts';
import { serveOver } from '../../../../../messaging/service.ts';
import type { Subjects } from '../../../../../messaging/subjects.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import { VERSION } from '../../../../../schemas/version.ts';
import type { PodRequests } from '../../../ports/pod-requests.ts';
import type { ServiceView } from '../../../ports/services.ts';
import type { AgentLimits } from '../../limits.ts';
import { answerHeaders, MOST_HEADER_BYTES, messageOf, requestOf } from './http.ts';
import { type Served, servedOn } from './served.ts';

export interface ServiceSubjectsOptions {
  readonly world: Pick<World, 'bus' | 'clock' | 'random' | 'trace'>;
  readonly subjects: Subjects;
  readonly node: string;
  readonly services: ServiceView;
  readonly requests: PodRequests;
  /** The IP of a pod on this node. Users can write EndpointSlices, so requests are only sent to these addresses. */
  readonly addressOf: (uid: string) => string | undefined;
  readonly limits: Pick<AgentLimits, 'subjectMs' | 'subjectRequests'>;
}

export class ServiceSubjects {
  private readonly options: ServiceSubjectsOptions;
  /** By Service key, then by backend. */
  private readonly open = new Map<string, Map<string, Subscription>>();
  private stopListening: () => void = () => {};
  private underWay = 0;

  constructor(options: ServiceSubjectsOptions) {
    this.options = options;
  }

  start(): void {
    const { services } = this.options;
    this.stopListening = services.onChange((key) => this.look(key));
    for (const key of [...services.keys()]) this.look(key);
  }

  stop(): void {
    this.stopListening();
    for (const members of this.open.values()) for (const member of members.values()) void member.drain();
    this.open.clear();
  }

  private look(key: string): void {
    const { services, node } = this.options;
    const wanted = new Map(
      servedOn(node, services.service(key), services.slices(key)).map((one) => [JSON.stringify(one), one]),
    );
    const members = this.open.get(key) ?? new Map<string, Subscription>();
    for (const [name, member] of members) {
      if (wanted.has(name)) continue;
      members.delete(name);
      void member.drain();
    }
    for (const [name, one] of wanted) if (!members.has(name)) members.set(name, this.serve(key, one));
    if (members.size > 0) this.open.set(key, members);
    else this.open.delete(key);
  }

  private serve(key: string, served: Served): Subscription {
    const { world, subjects, node } = this.options;
    const [namespace = '', name = ''] = key.split('/');
    const root = subjects.service(namespace, name);
    const description = {
      name: `svc_${namespace}_${name}`,
      version: VERSION,
      description: `The Service ${key} over ${served.way.toUpperCase()}, as pod ${served.pod} on node ${node}`,
      metadata: { service: key, pod: served.pod, node },
      endpoints: [
        { name: 'root', subject: root },
        { name: 'path', subject: `${root}.>` },
      ],
    };
    return serveOver(world.bus, world, description, (message) => void this.answer(message, root, served));
  }

  private async answer(message: Message, root: string, served: Served): Promise<void> {
    const { requests, limits, addressOf, world } = this.options;
    const { bus, trace } = world;
    let isCounted = false;
    try {
      if (this.underWay >= limits.subjectRequests) {
        const text = `node ${this.options.node} already has ${limits.subjectRequests} requests in flight`;
        throw new TroupeError('TOO_MANY_REQUESTS', text);
      }
      this.underWay += 1;
      isCounted = true;
      if (addressOf(served.uid) !== served.host) {
        throw new TroupeError(
          'UNAVAILABLE',
          `pod "${served.pod}" is not running on this node at ${served.host}`,
        );
      }
      const mostBytes = bus.maxPayloadBytes - MOST_HEADER_BYTES - 1_024;
      const place = { host: served.host, port: served.port, timeoutMs: this.timeoutOf(message), mostBytes };
      if (served.way === 'nats') {
        const { body, headers } = await requests.ask({ ...messageOf(message, root), ...place });
        message.respond(body, headers);
        return;
      }
      const answer = await requests.request({ ...requestOf(message, root), ...place });
      message.respond(answer.body, answerHeaders(answer));
    } catch (error) {
      try {
        respondError(message, asTroupeError(error));
      } catch (cause) {
        trace.log('warn', 'failed to reply to a Service request', { error: String(cause) });
      }
    } finally {
      if (isCounted) this.underWay -= 1;
    }
  }

  /** The sender's timeout if it sets one, capped at `subjectMs`. */
  private timeoutOf({ headers }: Message): number {
    const { subjectMs } = this.options.limits;
    const said = Number(headers[HEADER.timeout]);
    return Number.isFinite(said) && said >= 1 ? Math.min(said, subjectMs) : subjectMs;
  }
}
