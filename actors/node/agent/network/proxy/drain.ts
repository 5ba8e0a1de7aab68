// The drain handshake. A pod that ends is taken out of its Services at once, but each node hears of it in its own time;
// a connection that a slower one leads to a server that has been told to end is lost. So the pod's node asks all others
// below its own name, again and again, until each has said below its own that it leads nothing new there; only then are
// the containers told. What is said is what is, so that any of it may be lost or come twice.
//
// A node says so when its view of the pod's Services shows that the pod is ending, and its packets follow that view: by
// then it knows, too, of every pod that was ready before. Where a policy keeps packets on a node whose only pod ends,
// they go on to that pod: while others are ready elsewhere the node does not say so, and the pod serves until the time
// is over, in which load balancers go to the others. The wait is bounded. A node that has not answered in time is
// waited for only shortly from then on, so that a dead agent does not hold up every pod, and fully as soon as it is
// heard; one that the cluster has lost is not waited for at all.
import { decode, encode } from '../../../../../messaging/envelope.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../../../messaging/ports.ts';
import { parseDrain, type Subjects } from '../../../../../messaging/subjects.ts';
import { type EndpointSlice, isStaying } from '../../../../../schemas/service/endpoint-slice.ts';
import type { ServiceView } from '../../../ports/services.ts';
import type { AgentLimits } from '../../limits.ts';
import { routesOf } from './compile.ts';

export interface DrainOptions {
  readonly node: string;
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly subjects: Subjects;
  readonly services: ServiceView;
  readonly limits: Pick<AgentLimits, 'drainMs' | 'drainSilentMs' | 'drainAgainMs' | 'drains'>;
  /** Other nodes that the cluster has not lost. */
  readonly others: () => readonly string[];
  /** Resolves when the packets of this node go where all that is known by now says. */
  readonly settled: () => Promise<void>;
}

export class Drain {
  private readonly options: DrainOptions;
  private readonly listening: Subscription[] = [];
  /** What is to be done when a node has confirmed, by the pod. */
  private readonly asking = new Map<string, (node: string) => void>();
  /** Nodes and their pods that are waited with here. */
  private readonly answering = new Set<string>();
  /** Nodes that did not answer in time, and were not heard since. */
  private readonly silent = new Set<string>();

  constructor(options: DrainOptions) {
    this.options = options;
  }

  start(): void {
    const { bus, subjects, node } = this.options;
    this.listening.push(
      bus.subscribe(subjects.fromNodes.drain, (message) => void this.answer(message)),
      bus.subscribe(subjects.fromNodes.drained(node), ({ subject }) => {
        const { node: other, uid } = parseDrain(subject);
        this.silent.delete(other);
        this.asking.get(uid)?.(other);
      }),
    );
  }

  /** From now on nobody is asked or answered. */
  stop(): void {
    for (const one of this.listening.splice(0)) one.unsubscribe();
  }

  /**
   * Resolves when no node leads anything new to the pod, at the latest after `mostMs` or the limit; at once, and to
   * false, for a pod that no Service has.
   */
  async leave(namespace: string, uid: string, mostMs: number): Promise<boolean> {
    const { node, bus, clock, trace, subjects, limits, others } = this.options;
    const services = this.servicesOf(namespace, uid);
    if (services.length === 0 || this.listening.length === 0) return false;
    const withinMs = Math.min(mostMs, limits.drainMs);
    const since = clock.monotonic();
    const open = new Set([node, ...others()]);
    const leftMs = () => {
      const isSilent = [...open].every((other) => this.silent.has(other));
      return since + (isSilent ? Math.min(withinMs, limits.drainSilentMs) : withinMs) - clock.monotonic();
    };
    const done = new AbortController();
    const confirm = (by: string) => {
      open.delete(by);
      if (open.size === 0 || leftMs() <= 0) done.abort();
    };
    this.asking.set(uid, confirm);
    void this.isLeft(services, uid, withinMs).then((isLeft) => isLeft && confirm(node));
    while (!done.signal.aborted && leftMs() > 0) {
      if (bus.status === 'connected') bus.publish(subjects.fromNode(node).drain(uid), encode({ services }));
      await clock.sleep(Math.min(limits.drainAgainMs, leftMs()), done.signal);
    }
    if (this.asking.get(uid) === confirm) this.asking.delete(uid);
    if (open.size === 0) return true;
    // What this node has not heard either, such as of endpoints that nobody keeps, is no silence of the others.
    const isSilence = !open.has(node) && withinMs >= limits.drainMs;
    if (isSilence) for (const other of open) this.silent.add(other);
    trace.log('warn', 'terminating a pod that may still receive Service traffic', {
      pod: uid,
      by: [...open].join(),
    });
    return true;
  }

  private async answer({ subject, data }: Message): Promise<void> {
    const { node, bus, subjects, limits } = this.options;
    const { node: asker, uid } = parseDrain(subject);
    const key = `${asker} ${uid}`;
    this.silent.delete(asker);
    if (asker === node || this.answering.has(key) || this.answering.size >= limits.drains) return;
    this.answering.add(key);
    const isLeft = await this.isLeft(servicesIn(data), uid, limits.drainMs);
    this.answering.delete(key);
    if (!isLeft || bus.status !== 'connected' || this.listening.length === 0) return;
    bus.publish(subjects.fromNode(node).drained(asker, uid), new Uint8Array());
  }

  /** False when that takes too long. */
  private async isLeft(services: readonly string[], uid: string, withinMs: number): Promise<boolean> {
    const { clock, settled } = this.options;
    const over = new AbortController();
    const leave = async () => {
      await this.untilLeft(services, uid, over.signal);
      await settled();
      return true;
    };
    const late = clock.sleep(withinMs, over.signal).then(() => false);
    const isLeft = await Promise.race([leave(), late]);
    over.abort();
    return isLeft;
  }

  /** Whether new packets of the Service go to the pod from here, although another one could take them. */
  private isLedTo(key: string, uid: string): boolean {
    const { services: view, node } = this.options;
    const slices = view.slices(key);
    const own = slices.flatMap((slice) => endpointsOf(slice, uid));
    if (own.some(isStaying)) return true;
    const service = view.service(key);
    if (!service || !slices.some(({ endpoints }) => endpoints.some(isStaying))) return false;
    const addresses = new Set(own.flatMap((one) => one.addresses));
    return routesOf(service, slices, node).routes.some(({ targets, local }) =>
      [...targets, ...local].some(({ ip }) => addresses.has(ip)),
    );
  }

  /** A pod may be of a thousand Services: each is looked at when it changes, not when any does. */
  private async untilLeft(services: readonly string[], uid: string, signal: AbortSignal): Promise<void> {
    const led = new Set(services.filter((key) => this.isLedTo(key, uid)));
    if (led.size === 0) return;
    const all = new Set(services);
    await new Promise<void>((resolve) => {
      const end = () => {
        stopListening();
        signal.removeEventListener('abort', end);
        resolve();
      };
      const stopListening = this.options.services.onChange((key) => {
        if (!all.has(key)) return;
        if (this.isLedTo(key, uid)) led.add(key);
        else led.delete(key);
        if (led.size === 0) end();
      });
      signal.addEventListener('abort', end);
    });
  }

  private servicesOf(namespace: string, uid: string): string[] {
    const { services: view } = this.options;
    const isIn = (key: string) => view.slices(key).some((slice) => endpointsOf(slice, uid).length > 0);
    return [...view.keys()].filter((key) => key.startsWith(`${namespace}/`) && isIn(key));
  }
}

function endpointsOf({ endpoints }: EndpointSlice, uid: string) {
  return endpoints.filter(({ targetRef }) => targetRef?.uid === uid);
}

/** What other nodes say is not believed to have any form. */
function servicesIn(data: Uint8Array): string[] {
  try {
    const { services } = decode(data) as { services?: unknown };
    return Array.isArray(services) ? services.filter((one) => typeof one === 'string') : [];
  } catch {
    return [];
  }
}
