// Counts and traces the requests of a host's NATS API. A client's write starts a trace; reads and the requests of nodes
// only continue one.
import { OPERATIONS } from '../../../messaging/actor-operations.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import type { Message } from '../../../messaging/ports.ts';
import type { ApiAddress } from '../../../messaging/subjects.ts';
import { RequestMetrics } from '../../../messaging/telemetry/metrics.ts';
import { isTraceparent, type Span } from '../../../messaging/telemetry/tracer.ts';
import { ERRORS, orElse, type TroupeError } from '../../../schemas/errors.ts';
import { actorAttributes, objectAttributes, VERBS } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { servedKind } from '../registry/discovery.ts';
import type { Registry } from '../registry/registry.ts';
import { STREAM_VERBS } from './requests.ts';

const WRITES: ReadonlySet<string> = new Set([
  ...VERBS,
  'scale',
  'evict',
  'redeliver',
  'send',
  'ask',
  ...OPERATIONS,
]);
const STREAMS: ReadonlySet<string> = new Set(['watch', ...STREAM_VERBS]);

type ApiHost = Pick<VerbHost, 'world'> & { readonly registry: Registry };

export class ApiTelemetry {
  readonly requests = new RequestMetrics();
  private readonly host: ApiHost;
  private readonly verbs: ReadonlySet<string>;

  constructor(host: ApiHost, verbs: readonly string[]) {
    this.host = host;
    this.verbs = new Set(verbs);
  }

  span(address: ApiAddress, message: Message): Span | undefined {
    const { tracer } = this.host.world;
    if (!tracer || STREAMS.has(address.verb)) return undefined;
    const parent = message.headers[HEADER.traceparent];
    if (!isTraceparent(parent) && (address.node !== undefined || !WRITES.has(address.verb))) return undefined;
    const name = `api ${this.verbOf(address)} ${this.resourceOf(address)}`.trim();
    const kind = orElse(undefined, () => servedKind(this.host.registry, address.plural));
    const named =
      kind && actorAttributes(kind.kind, { ...address, plural: kind.plural }, `api ${this.verbOf(address)}`);
    return tracer.start(name, {
      parent,
      kind: 'server',
      attributes: { ...named, ...objectAttributes(address) },
    });
  }

  /** An event without a span still passes its caller's on, so that the user's code makes the same sampling decision. */
  unsampledParent({ verb }: ApiAddress, { headers }: Message): string | undefined {
    const parent = headers[HEADER.traceparent];
    return (verb === 'send' || verb === 'ask') && isTraceparent(parent) ? parent : undefined;
  }

  /** `address` is undefined for a malformed subject. */
  finished(address: ApiAddress | undefined, startedAt: number, fault?: TroupeError, span?: Span): void {
    const verb = this.verbOf(address);
    const durationMs = STREAMS.has(verb) ? undefined : this.host.world.clock.monotonic() - startedAt;
    this.requests.count(verb, this.resourceOf(address), fault ? ERRORS[fault.code].http : 200, durationMs);
    if (fault) span?.fail(fault);
    span?.end();
  }

  private verbOf(address: ApiAddress | undefined): string {
    return address && this.verbs.has(address.verb) ? address.verb : 'other';
  }

  private resourceOf(address: ApiAddress | undefined): string {
    try {
      return (address && servedKind(this.host.registry, address.plural)?.plural) ?? '';
    } catch {
      // The plural is ambiguous.
      return '';
    }
  }
}
