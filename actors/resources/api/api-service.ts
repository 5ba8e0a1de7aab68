// The NATS API: a stateless NATS micro service that serves the API verbs in JSON. Any host serves any request. It sends
// writes to the actor's mailbox, reads to reads.ts, and streams to the node that runs the pod.

import { asApiMessage } from '../../../messaging/actor-subjects.ts';
import { requestedBatch } from '../../../messaging/batch-form.ts';
import { asTroupeError, decode, encode, HEADER, respondError } from '../../../messaging/envelope.ts';
import { appliedWithoutResult } from '../../../messaging/outcome.ts';
import type { Bucket, Message, Subscription } from '../../../messaging/ports.ts';
import { sharedAbortController } from '../../../messaging/shared-abort.ts';
import { RENDEZVOUS_REQUESTED } from '../../../messaging/stream/handshake.ts';
import { relayStream } from '../../../messaging/stream/relay.ts';
import { type ApiAddress, parseApi } from '../../../messaging/subjects.ts';
import type { Span } from '../../../messaging/telemetry/tracer.ts';
import { checkedOptions, isMutation } from '../../../messaging/verb-options.ts';
import { DISCOVERY } from '../../../schemas/discovery.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { eventKind } from '../../../schemas/event.ts';
import { asServed, converted } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { VERSION } from '../../../schemas/version.ts';
import { messageIdOf, parseNumberHeader, requestIdentityOf, VERBS } from '../../runtime/index.ts';
import { admitAction } from '../admission/actions.ts';
import type { NodeRules } from '../definition/node-rules.ts';
import type { NamespaceStart } from '../history/namespace-start.ts';
import type { Inspector, IsAllowed } from '../inspect/inspector.ts';
import { discover, servedKind } from '../registry/discovery.ts';
import type { ResourceHost } from '../registry/registry.ts';
import { resultHeaders } from '../verbs/result-headers.ts';
import { checkKindSize } from '../verbs/sizes.ts';
import { checkDepth } from '../verbs/verbs.ts';
import { ACTOR_VERBS, handleActorVerb } from './actor-verbs.ts';
import { addressedKind } from './addressed-kind.ts';
import { ApiTelemetry } from './api-telemetry.ts';
import { factFeedOf } from './fact-feed.ts';
import { FailurePages } from './failure-pages.ts';
import { IndexedLists } from './indexed-list.ts';
import { verbsOf } from './kind-verbs.ts';
import { asBatch, asList } from './list-reply.ts';
import { matchesConverted, parseListCriteria } from './listing.ts';
import { batchedRequests, handleNodeEvent } from './node-events.ts';
import { PageRoutes } from './page-routes.ts';
import { isPastRead, PastReads } from './past-reads.ts';
import { readStartOf, withinStart } from './read-start.ts';
import { type ApiReply, isEncodedGet, ReadHandler, withDeprecationWarning, withWarning } from './reads.ts';
import { finalizeRefusal } from './refusals.ts';
import { type GatedRequest, RequestGate } from './request-gate.ts';
import type { RequestObserver } from './request-observer.ts';
import {
  type AddressedRequest,
  apiOptionsOf,
  isStreamed,
  STREAM_VERBS,
  streamErrorHeaders,
} from './requests.ts';
import { beforeCurrentRead, CURRENT_READS, type CurrentRead } from './upgraded-reads.ts';
import { EVENT_VERBS, handleWrite } from './writes.ts';
import { withPacedJsonBody } from './yaml-body.ts';

export interface ApiServiceOptions {
  readonly host: ResourceHost;
  readonly events: Bucket;
  readonly inspector: Inspector;
  readonly isAllowed?: IsAllowed;
  /** The authorization rules for nodes. Without them, requests from nodes are not served. */
  readonly nodeRules?: NodeRules;
  readonly observe?: RequestObserver;
}

const HELD = /\.api\.(wait|followlog)\./;
const READS = ['get', 'list', 'watch', 'history', 'usage', 'inspect', 'failures', 'keptlogs'] as const;

export class ApiService {
  readonly telemetry: ApiTelemetry;
  readonly gate: RequestGate;
  private readonly verbs: readonly string[];
  private readonly options: ApiServiceOptions;
  /** Verbs that only some kinds have. */
  private readonly kindVerbs: ReadonlySet<string>;
  private readonly closing = sharedAbortController();
  private readonly reads: ReadHandler;
  private readonly pastReads: PastReads;
  private readonly indexedLists: IndexedLists;
  private readonly failurePages: FailurePages;
  private readonly pageRoutes: PageRoutes;
  private service: Subscription | undefined;
  /** Requests in flight, excluding streams and waits for a state. */
  private readonly inFlight = new Set<Promise<void>>();

  constructor(options: ApiServiceOptions) {
    this.options = options;
    this.gate = new RequestGate(options.host);
    this.reads = new ReadHandler(options.host, options.events);
    this.pastReads = new PastReads(options.host);
    this.indexedLists = new IndexedLists(options.host);
    this.failurePages = new FailurePages(options.host);
    this.pageRoutes = new PageRoutes(options.host, (message) => void this.accept(message));
    // A kind that is defined later can have `scale`, even if no built-in kind of this host has it.
    this.kindVerbs = new Set(options.host.registry.all.flatMap((one) => [...verbsOf(one).keys()])).add(
      'scale',
    );
    this.verbs = [...VERBS, ...READS, ...STREAM_VERBS, ...this.kindVerbs, ...EVENT_VERBS, ...ACTOR_VERBS];
    this.telemetry = new ApiTelemetry(options.host, this.verbs);
  }

  async open(): Promise<void> {
    const { host } = this.options;
    this.service = await host.world.bus.serve(
      {
        name: `troupe-${host.cluster}`,
        version: VERSION,
        description: `The API of Troupe cluster ${host.cluster}`,
        metadata: { cluster: host.cluster, host: host.name },
        endpoints: [
          ...this.verbs.map((verb) => ({
            name: verb,
            subject: host.subjects.apiVerb(verb),
            metadata: { form: host.subjects.apiVerb(verb).replace('*.*.*', '<plural>.<namespace>.<name>') },
          })),
          { name: 'actor', subject: host.subjects.actors },
          ...(this.options.nodeRules ? [{ name: 'from-nodes', subject: host.subjects.fromNodes.api }] : []),
        ],
      },
      (given) => {
        const message = asApiMessage(given);
        if (!message) return;
        const observed = this.options.observe?.(host, message);
        const answered = this.accept(observed?.message ?? message);
        if (observed) void answered.then(observed.end);
      },
    );
  }

  /** Stops accepting requests, and resolves when all pending ones are answered. Watches continue until `close`. */
  async drain(): Promise<void> {
    this.pageRoutes.close();
    await this.service?.drain();
    while (this.inFlight.size > 0) await Promise.all(this.inFlight);
  }

  close(): void {
    this.service?.unsubscribe();
    this.closing.abort();
    this.reads.close();
    this.pageRoutes.close();
  }

  /** Drops an erased actor from the lists that have further pages. */
  forget(key: string): void {
    this.indexedLists.forget(key);
  }

  /** Resolves when the host has finished with the request. */
  private accept(message: Message): Promise<void> {
    const answered = this.receive(message).finally(() => this.inFlight.delete(answered));
    if (!isStreamed(message.subject) && !HELD.test(message.subject)) this.inFlight.add(answered);
    return answered;
  }

  private async receive(message: Message): Promise<void> {
    const { clock } = this.options.host.world;
    const startedAt = clock.monotonic();
    let gated: GatedRequest | undefined;
    let sentBytes = 0;
    let address: ApiAddress | undefined;
    let span: Span | undefined;
    let fault: TroupeError | undefined;
    try {
      address = parseApi(message.subject);
      gated = this.gate.accept(address, message);
      if (!gated) return;
      span = this.telemetry.span(address, message);
      const waiting = gated.start();
      if (waiting) await waiting;
      const json = withPacedJsonBody(this.options.host.world, this, message, gated);
      const traceparent = span?.traceparent ?? this.telemetry.unsampledParent(address, message);
      const reply = await this.answer(address, 'then' in json ? await json : json, gated, traceparent);
      const data = reply && (reply.data ?? encode(reply.value));
      sentBytes = data?.length ?? 0;
      if (data) message.respond(data, reply.headers);
    } catch (error) {
      fault = asTroupeError(error);
      if (fault.code === 'INTERNAL') {
        const fields = { subject: message.subject, message: fault.message };
        this.options.host.world.trace.log('error', 'request failed', fields);
      }
      this.refuse(message, fault);
    }
    gated?.finish(sentBytes);
    this.telemetry.finished(address, startedAt, fault, span);
  }

  /** Replies with an error. Never throws, because no caller could handle the exception. */
  private refuse(message: Message, fault: TroupeError): void {
    try {
      if (isStreamed(message.subject)) message.respond(new Uint8Array(), streamErrorHeaders(fault));
      else respondError(message, fault);
    } catch (error) {
      const fields = { subject: message.subject, message: String(error) };
      this.options.host.world.trace.log('warn', 'failed to send a response', fields);
    }
  }

  private async answer(
    given: ApiAddress,
    message: Message,
    gated: GatedRequest,
    traceparent?: string,
  ): Promise<ApiReply | undefined> {
    const { host, events, observe } = this.options;
    const isObserved = observe !== undefined && host.world.audit?.isEnabled !== false;
    // The view may not show a new CustomResourceDefinition yet.
    if (!servedKind(host.registry, given.plural)) await host.view.freshness.confirm();
    if (given.plural === DISCOVERY && given.verb === 'get' && given.node === undefined)
      return this.discovery(given.name, message);
    const kind = addressedKind(host.registry, given);
    const address = { ...given, plural: kind.plural };
    const options = apiOptionsOf(address.verb, message);
    const [{ node }, { user }] = [address, gated];
    const request = { kind, address, message, options, user, traceparent, events, isObserved };
    const isPast = isPastRead(address.verb, options);
    if (node !== undefined) {
      const reply = await this.admitNodeRequest(node, request);
      if (reply) return reply;
    }
    const preparing = host.registry.get(kind.plural)?.beforeRequest?.(host);
    if (preparing) await preparing;
    const upgrading =
      !isPast && !options.facts && CURRENT_READS.has(address.verb)
        ? beforeCurrentRead(host, request)
        : undefined;
    const read = upgrading && (await upgrading);
    const starting = readStartOf(host, this.options.isAllowed, request);
    const start = starting && (await starting);
    if (isPast || address.verb === 'history' || address.verb === 'readlog') await gated.startPage();
    switch (address.verb) {
      case 'get':
        return this.get(request, isPast, read, start);
      case 'history':
        return { value: await this.history(request, start) };
      case 'inspect':
        return { value: await this.inspect(request, start) };
      case 'failures':
        return { value: await this.failurePages.page(kind, address.namespace, options) };
      case 'list':
        return kind.isSelectableByState && !isPast
          ? this.pageRoutes.serve(request, () => this.list(request, gated, start, read))
          : this.list(request, gated, start);
      case 'watch':
        await this.watch(request, gated, start, read);
        return undefined;
      case 'logs':
      case 'exec':
      case 'attach':
      case 'portforward':
      case 'import':
        await this.stream(request);
        return undefined;
      case 'usage':
        return this.usage(request);
      case 'keptlogs':
        return { value: await this.keptLogs(request) };
      default:
        if (ACTOR_VERBS.includes(address.verb)) return handleActorVerb(host, request);
        if (this.kindVerbs.has(address.verb)) return this.performKindVerb(request);
        await handleWrite(host, request);
        return undefined;
    }
  }

  /** Authorizes a node's request, and returns the reply if it is about Events. */
  private async admitNodeRequest(
    node: string,
    { address, options, message }: AddressedRequest,
  ): Promise<ApiReply | undefined> {
    // The node authorization rules interpret every patch as a merge patch.
    if (options.patchType) throw new TroupeError('FORBIDDEN', `node "${node}" can only send merge patches`);
    const epoch = parseNumberHeader(message.headers[HEADER.epoch]);
    const nodeRequest = { ...address, options, body: decode(message.data), epoch };
    const batch = batchedRequests(nodeRequest);
    const requests = batch ?? [nodeRequest];
    for (const one of requests) await this.options.nodeRules!.authorizeRequest(node, one);
    if (isPastRead(address.verb, options))
      throw new TroupeError('FORBIDDEN', `node "${node}" can only read the current version`);
    if (address.plural !== 'events') return undefined;
    checkedOptions('events', options);
    checkKindSize(eventKind, address, message.data.length);
    const [first] = await Promise.all(requests.map((one) => handleNodeEvent(this.options.events, node, one)));
    return { value: batch ? { written: batch.length } : first };
  }

  private history(
    { kind, address, options, user }: AddressedRequest,
    start?: NamespaceStart,
  ): Promise<unknown> {
    const shown = (sender: string) => this.options.inspector.visibleTo(user, sender);
    return this.pastReads.history(kind, address, options, shown, start);
  }

  private inspect({ address, options, user }: AddressedRequest, start?: NamespaceStart): Promise<unknown> {
    return this.options.inspector.inspect(address, user, options.calls === true, start?.createdAt);
  }

  private watch(
    request: AddressedRequest,
    gated: GatedRequest,
    start?: NamespaceStart,
    read?: CurrentRead,
  ): Promise<void> {
    const { kind, address, message, options } = request;
    const given = parseListCriteria(kind, address.namespace, options, address.name);
    const facts = factFeedOf(this.options.host, address, options, start);
    const criteria = withinStart(given, request, start);
    const origin = { message, signal: this.closing.signal, output: gated.watchOutput(), read, facts };
    return this.reads.watch(kind, { ...criteria, show: read?.show }, options, origin);
  }

  private async list(
    request: AddressedRequest,
    gated: GatedRequest,
    start?: NamespaceStart,
    read?: CurrentRead,
  ): Promise<ApiReply> {
    const { kind, address, message, options } = request;
    const form = requestedBatch(message.headers);
    const given = {
      ...parseListCriteria(kind, address.namespace, options, address.name),
      show: read?.show,
    };
    const isPast = isPastRead('list', options);
    const criteria = isPast ? given : withinStart(given, request, start);
    const isIndexed = !isPast && this.indexedLists.appliesTo(kind, criteria);
    const indexed = isIndexed ? await this.indexedLists.page(kind, criteria, options, gated) : undefined;
    const reply = isPast
      ? { value: await this.pastReads.list(kind, criteria, options, start) }
      : (indexed ?? (await this.reads.list(kind, criteria, options, form, gated)));
    const page = reply.value as {
      items: KubeObject[];
      metadata: { remainingItemCount?: number; continue?: string; resourceVersion: string };
    };
    if (page.metadata.continue && kind.isSelectableByState)
      this.pageRoutes.claim(message, Number(page.metadata.resourceVersion));
    if (kind.convertAll)
      page.items = (await kind.convertAll(page.items)).filter((item) => matchesConverted(item, criteria));
    if (criteria.convertedFields) delete page.metadata.remainingItemCount;
    const warning = read?.warning ?? (indexed && read?.indexWarning);
    const warned = withWarning(withDeprecationWarning(reply, kind), warning);
    return form ? asBatch(warned, kind, form, this.options.host.world.bus.maxPayloadBytes) : asList(warned);
  }

  private discovery(plural: string, message: Message): ApiReply {
    const headers = HEADER.batch in message.headers ? { [HEADER.batch]: '0' } : undefined;
    return { value: undefined, data: discover(this.options.host.registry, plural), headers };
  }

  private async get(
    request: AddressedRequest,
    isPast: boolean,
    read?: CurrentRead,
    start?: NamespaceStart,
  ): Promise<ApiReply> {
    const { kind, address, options } = request;
    if (!isPast && !read && isEncodedGet(request))
      return withDeprecationWarning(await this.reads.getEncoded(address, kind), kind);
    const reply = isPast
      ? { value: await this.pastReads.get(kind, address, options, start) }
      : await this.getVersion(request, read, start);
    const value = kind.convertAll ? await converted(reply.value as KubeObject, kind) : reply.value;
    return withWarning(withDeprecationWarning({ ...reply, value }, kind), read?.warning);
  }

  /** A `resourceVersion` at which the object itself did not change is treated like `asOf`. */
  private async getVersion(
    { kind, address, options }: AddressedRequest,
    read?: CurrentRead,
    start?: NamespaceStart,
  ): Promise<ApiReply> {
    try {
      const reply = await this.reads.get(address, options, read?.show, start);
      return { ...reply, value: asServed(reply.value as KubeObject, kind) };
    } catch (error) {
      const asOf = Number(options.resourceVersion ?? 0);
      const hasPast = asOf > 0 && address.node === undefined && kind.plural !== 'events';
      if (!hasPast || !hasCode(error, 'NOT_FOUND') || asOf > (await this.options.host.bucket.lastRevision()))
        throw error;
      return { value: await this.pastReads.get(kind, address, { asOf }, start) };
    }
  }

  /** Performs a kind-specific verb, which the kind's definition must declare. */
  private async performKindVerb(given: AddressedRequest): Promise<ApiReply> {
    const { message, options, user, traceparent } = given;
    const { verb, ...id } = given.address;
    const { host } = this.options;
    const definition = host.registry.get(id.plural);
    const perform = definition && verbsOf(definition).get(verb);
    if (!perform) throw new TroupeError('UNSUPPORTED', `${id.plural} do not support ${verb}`);
    const body = decode(message.data);
    checkDepth(body);
    const warnings: string[] = [];
    const warn = (text: string) => void warnings.push(text);
    const read = () => perform(id, undefined, host, {});
    const identity = isMutation(verb, body, options) ? requestIdentityOf(message.headers) : undefined;
    const request = { id: messageIdOf(message.headers), identity, options, user, traceparent };
    const admitted = await admitAction({ verb, ...id }, { body, options, user, warn, read }, host).catch(
      async (error: unknown) => {
        await finalizeRefusal(host.router, id, verb, request, error);
        throw appliedWithoutResult(`its retry was refused: ${asTroupeError(error).message}`);
      },
    );
    const value = await perform(id, admitted, host, request);
    return { value, headers: resultHeaders({ warnings }) };
  }

  private usage({ kind, address, options }: AddressedRequest): Promise<ApiReply> {
    const { host } = this.options;
    const usage = host.registry.get(kind.plural)?.usage;
    if (!usage) throw new TroupeError('UNSUPPORTED', `${kind.plural} have no usage metrics`);
    return usage(host, address, options);
  }

  private keptLogs({ kind, address, options }: AddressedRequest): Promise<object> {
    const { host } = this.options;
    const keptLogs = host.registry.get(kind.plural)?.keptLogs;
    if (!keptLogs) throw new TroupeError('UNSUPPORTED', `${kind.plural} have no kept logs`);
    return keptLogs.list(host, address, options);
  }

  /** Forwards a stream request to the object's node. Unless the client asks for a rendezvous, this host relays. */
  private async stream({ address, message, user }: AddressedRequest): Promise<void> {
    const { host } = this.options;
    const { verb, plural } = address;
    const streamTarget = host.registry.get(plural)?.streamTargets?.[verb];
    if (!streamTarget) {
      const others = host.registry.all.flatMap((one) => (one.streamTargets?.[verb] ? one.kind.plural : []));
      throw new TroupeError('UNSUPPORTED', `${plural} do not support ${verb}: only ${others.join(', ')} do`);
    }
    const given = decode(message.data);
    const kept = verb === 'logs' && Object(given).kept !== undefined && host.registry.get(plural)?.keptLogs;
    const { node, body } = kept
      ? await kept.target(host, address, given as object)
      : streamTarget(verb, await this.reads.objectWithUid(address, message.headers[HEADER.objectUid]), given);
    await admitAction(address, { body, options: {}, user, warn: () => {} }, host);
    const request = { subject: host.subjects.node(node, verb), data: encode(body), headers: message.headers };
    if (message.headers[HEADER.rendezvous] === RENDEZVOUS_REQUESTED)
      host.world.bus.publish(request.subject, request.data, request.headers, message.reply);
    else if (message.reply !== undefined) {
      // Not awaited: the request ends here for flow control and the audit log, as one that is only forwarded does.
      relayStream(host.world, request, message, { signal: this.closing.signal }).catch((error: unknown) =>
        this.refuse(message, asTroupeError(error)),
      );
    }
  }
}
