// Counts an operator's requests and watch events, and decides which of them a run's fault hits. It does no I/O.
import { requestAttributes } from '../../gateway/attributes.ts';
import { isWatch } from '../../gateway/query.ts';
import { type OperatorFault, type OperatorFaultType, supersededKey, verbOf } from './faults.ts';

const VERBS = ['create', 'update', 'patch', 'delete', 'deletecollection', 'list', 'watch'];
/** Their requests depend on elapsed time or store nothing, so they cannot be counted. */
const UNCOUNTED = /^(events(\.events\.k8s\.io)?|leases\.coordination\.k8s\.io|\w+reviews\.auth\w+\.k8s\.io)$/;

/** Returns undefined for a request that no fault can hit. */
export function targetOf(method: string, url: URL): string | undefined {
  try {
    const { verb, group, resource, subresource } = requestAttributes(method, url.pathname, url.searchParams);
    const name = group ? `${resource}.${group}` : resource;
    if (!resource || UNCOUNTED.test(name!) || url.searchParams.has('dryRun')) return undefined;
    if (method === 'GET' && isWatch(url.searchParams)) return `watch:${name}`;
    return VERBS.includes(verb) ? `${verb}:${name}${subresource ? `/${subresource}` : ''}` : undefined;
  } catch {
    // The gateway rejects the path.
    return undefined;
  }
}

export class FaultInjector {
  readonly traffic = new Map<string, number>();
  readonly fault: OperatorFault | undefined;
  hits = 0;
  #attempts = 0;
  #isExpired = false;
  /** The key of each object's last event since the operator's last write, by target and UID. */
  readonly #lastEvents = new Map<string, string>();

  constructor(fault: OperatorFault | undefined) {
    this.fault = fault;
  }

  /** The status code with which to reject a request without forwarding it, if any. */
  rejection(target: string, query: URLSearchParams): 409 | 410 | 429 | undefined {
    const { fault } = this;
    if (this.#isExpired && fault) {
      // The old resource version stays expired until the client has read the current state.
      const resumes = verbOf(target) === 'watch' && Number(query.get('resourceVersion')) > 0;
      if (target === fault.target && resumes && !query.has('sendInitialEvents')) return 410;
      if (target === fault.target || target === fault.target.replace('watch:', 'list:'))
        this.#isExpired = false;
    }
    if (target !== fault?.target || (fault.type !== 'conflict' && fault.type !== 'throttle'))
      return undefined;
    this.#attempts += 1;
    if (this.#attempts < fault.occurrence || this.hits >= Math.max(1, fault.variant)) return undefined;
    this.hits += 1;
    return fault.type === 'conflict' ? 409 : 429;
  }

  /** Call it when a write is sent. The events that follow may depend on the operator having seen those before. */
  noteWrite(): void {
    this.#lastEvents.clear();
  }

  /** Counts a successful request, or a watch event of the object `uid`. Returns the type of the fault that hits it. */
  count(target: string, uid?: string): OperatorFaultType | undefined {
    const { fault } = this;
    const count = (this.traffic.get(target) ?? 0) + 1;
    this.traffic.set(target, count);
    if (uid) {
      const previous = this.#lastEvents.get(`${target} ${uid}`);
      if (previous) this.traffic.set(previous, 1);
      this.#lastEvents.set(`${target} ${uid}`, supersededKey(target, count));
    }
    if (target !== fault?.target || count !== fault.occurrence) return undefined;
    if (fault.type === 'conflict' || fault.type === 'throttle') return undefined;
    this.hits += 1;
    this.#isExpired = fault.type === 'watch-expire';
    return fault.type;
  }
}
