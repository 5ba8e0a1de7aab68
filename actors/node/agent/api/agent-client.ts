// The agent's client for actors and the NATS API. Error replies are thrown as typed errors. All subjects are under the
// node's own prefix, which authenticates the sender. Callers retry failed requests.

import { hedgedRequest } from '../../../../client/hedged-request.ts';
import { CLIENT_LIMITS } from '../../../../client/limits.ts';
import { decodeReply, encode, HEADER } from '../../../../messaging/envelope.ts';
import { type ActorId, shardOf } from '../../../../messaging/identity.ts';
import type { World } from '../../../../messaging/ports.ts';
import { type Subjects, subjectsOf } from '../../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Namespaces } from '../../../../schemas/protocols/kept-logs.ts';
import type {
  NodeSupport,
  PodCredentialReply,
  PodCredentialRequest,
} from '../../../../schemas/protocols/nats-identity.ts';
import type { ScrapeAccess } from '../../../../schemas/protocols/scrape.ts';
import type { TokenRequest, TokenRequestSpec } from '../../../../schemas/service-account.ts';
import type { AgentLimits } from '../limits.ts';

export class AgentClient {
  readonly subjects: Subjects;
  /** The epoch of this computer's registration. Undefined while it does not hold the node name. */
  epoch: number | undefined;
  /** Called when another computer has taken over the node name. */
  onNodeNameTaken: () => void = () => {};
  /** Observes each event for an actor, and returns its traceparent. */
  onSend: (event: object) => string | undefined = () => undefined;
  private readonly world: World;
  private readonly node: string;
  private readonly shards: number;
  private readonly limits: AgentLimits;

  constructor(options: { world: World; cluster: string; node: string; shards: number; limits: AgentLimits }) {
    this.subjects = subjectsOf(options.cluster);
    this.world = options.world;
    this.node = options.node;
    this.shards = options.shards;
    this.limits = options.limits;
  }

  get isConnected(): boolean {
    return this.world.bus.status === 'connected';
  }

  /** Sends an event to an actor's mailbox and resolves to its reply. */
  sendEvent(id: ActorId, event: object): Promise<unknown> {
    const subject = this.subjects.fromNode(this.node).mail(shardOf(id, this.shards), id);
    const traceparent = this.onSend(event);
    return this.request(subject, event, traceparent ? { [HEADER.traceparent]: traceparent } : undefined);
  }

  /** Sends an API request. It is resent to another host if the first one stalls. */
  callApi(verb: string, id: ActorId, body?: object, options?: object): Promise<unknown> {
    const extraHeaders: Record<string, string> = options ? { [HEADER.options]: JSON.stringify(options) } : {};
    const isRead = verb === 'get' || verb === 'list' || verb === 'token';
    const { readHedgeMs, writeHedgeMs } = CLIENT_LIMITS;
    const subject = this.subjects.fromNode(this.node).api(verb, id);
    return this.request(subject, body, extraHeaders, isRead ? readHedgeMs : writeHedgeMs);
  }

  /** Errors: those of `get`, except `NOT_FOUND`. */
  exists(id: ActorId): Promise<boolean> {
    return this.callApi('get', id).then(
      () => true,
      (error: unknown) => (hasCode(error, 'NOT_FOUND') ? false : Promise.reject(error)),
    );
  }

  readonly requestToken = (account: ActorId, spec: TokenRequestSpec): Promise<TokenRequest> =>
    this.callApi('token', account, { spec }) as Promise<TokenRequest>;

  /** Asks any host which of these namespaces are deleted. */
  readonly deletedNamespaces = (namespaces: Namespaces): Promise<Namespaces> =>
    this.request(this.subjects.fromNode(this.node).cluster('deleted'), namespaces) as Promise<Namespaces>;

  /** Requests the NetworkPolicy rules for this node's pods from any host. */
  policies(): Promise<unknown> {
    return this.request(this.subjects.fromNode(this.node).policies, undefined, {}, CLIENT_LIMITS.readHedgeMs);
  }

  /** Asks any host whether a caller of the metrics port is allowed. Errors: `UNAUTHORIZED`, `FORBIDDEN`. */
  checkAccess(access: ScrapeAccess): Promise<unknown> {
    return this.request(this.subjects.fromNode(this.node).access, access, {}, CLIENT_LIMITS.readHedgeMs);
  }

  /** Requests the NATS credential of one of this node's pods from a signing host. */
  podCredential(pod: PodCredentialRequest & NodeSupport): Promise<PodCredentialReply> {
    const subject = this.subjects.podCredential(this.node);
    return this.request(subject, pod, {}, CLIENT_LIMITS.writeHedgeMs) as Promise<PodCredentialReply>;
  }

  /** Publishes a pod's fact for the hosts to forward. */
  announce(id: ActorId, fact: string, body: object): void {
    this.publish(this.subjects.fromNode(this.node).fact(id, fact), body);
  }

  /** Publishes if connected. Nothing is buffered. */
  publish(subject: string, body: object): void {
    if (this.isConnected) this.world.bus.publish(subject, encode(body));
  }

  private async request(
    subject: string,
    body: object | undefined,
    extraHeaders: Record<string, string> = {},
    againMs = this.limits.requestMs,
  ): Promise<unknown> {
    const { bus, clock, random } = this.world;
    const headers: Record<string, string> = {
      [HEADER.id]: random.uuid(),
      [HEADER.from]: `node/${this.node}`,
      ...extraHeaders,
    };
    if (this.epoch !== undefined) headers[HEADER.epoch] = String(this.epoch);
    const data = body === undefined ? new Uint8Array(0) : encode(body);
    const send = (timeoutMs: number) => bus.request(subject, data, { timeoutMs, headers });
    const message = await hedgedRequest(send, { clock, timeoutMs: this.limits.requestMs, hedgeMs: againMs });
    if (message.headers[HEADER.serviceErrorCode] === '503' && message.data.length === 0) {
      throw new TroupeError('UNAVAILABLE', `${subject}: no responders`, { details: { noResponders: true } });
    }
    try {
      return decodeReply(message);
    } catch (error) {
      if (hasCode(error, 'NAME_TAKEN')) this.onNodeNameTaken();
      throw error;
    }
  }
}
