// Keeps one holder on this host for each autoscaler of a micro service whose target may use the declared subjects.
import { idOfKey, keyOf } from '../../../../messaging/identity.ts';
import { coversSubject, declaredGrant, GRANT_ANNOTATIONS } from '../../../../schemas/access/nats-grant.ts';
import {
  type MicroService,
  microServiceOf,
  statsSubject,
} from '../../../../schemas/autoscaler/micro-service.ts';
import type { HorizontalPodAutoscaler } from '../../../../schemas/autoscaler/spec.ts';
import { isTerminalPhase } from '../../../../schemas/pod/phase.ts';
import { serviceAccountNameOf } from '../../../access/service-account/automount.ts';
import type { SourceHost } from '../../../resources/index.ts';
import type { ViewEntry } from '../../../runtime/index.ts';
import type { HostTotal } from '../held-limits.ts';
import {
  findTarget,
  selectedPods,
  selects,
  servingTemplate,
  targetKind,
  triesFirstRelease,
} from '../target.ts';
import { Holder, type Target } from './holder.ts';

const AUTOSCALERS = 'horizontalpodautoscalers';
const NO_ACCOUNT =
  'a micro service needs the application account, which only the hosts of "troupe up" can use';

interface Tracked {
  /** The key of the target, if its kind is known. */
  readonly targetKey: string | undefined;
  readonly unwatch: () => void;
  isSelected?: (pod: ViewEntry) => boolean;
  /** The error says why the host takes no requests. */
  holder?: Holder | Error;
}

export class MicroHolders {
  private readonly host: SourceHost;
  private readonly total: HostTotal;
  private readonly wake: (key: string) => void;
  /** By the key of the autoscaler. */
  private readonly tracked = new Map<string, Tracked>();
  private readonly stops: (() => void)[] = [];

  constructor(host: SourceHost, total: HostTotal, wake: (key: string) => void) {
    this.host = host;
    this.total = total;
    this.wake = wake;
    if (!host.world.connectApplication) return;
    const refreshAll = () => {
      for (const { key } of host.view.all(AUTOSCALERS)) this.refresh(key);
    };
    this.stops.push(
      host.view.onChange(({ key }) => this.refresh(key), [AUTOSCALERS]),
      host.registry.onChange(refreshAll),
    );
    refreshAll();
  }

  stop(): void {
    for (const stop of this.stops.splice(0)) stop();
    for (const key of this.tracked.keys()) this.forget(key, 'the host that held the request has stopped');
  }

  /** Throws why there is none. */
  of(key: string): Holder {
    if (this.stops.length > 0) this.refresh(key);
    const { holder = new Error(NO_ACCOUNT) } = this.tracked.get(key) ?? {};
    if (holder instanceof Holder) return holder;
    throw holder;
  }

  private forget(key: string, reason: string): void {
    const { holder, unwatch } = this.tracked.get(key) ?? {};
    this.tracked.delete(key);
    unwatch?.();
    if (holder instanceof Holder) holder.stop(reason);
  }

  private refresh(key: string): void {
    const { view, world, subjects } = this.host;
    const autoscaler = view.get(key)?.record.object as HorizontalPodAutoscaler | undefined;
    const service = autoscaler && microServiceOf(autoscaler);
    if (!service) {
      this.forget(key, 'the service no longer has an autoscaler');
      return;
    }
    const id = idOfKey(key);
    const tracked = this.track(key, autoscaler);
    const holder = tracked.holder instanceof Holder ? tracked.holder : undefined;
    let target: Target;
    try {
      target = this.readTarget(tracked, autoscaler, service, id.namespace);
    } catch (error) {
      tracked.holder = error as Error;
      holder?.stop(tracked.holder.message);
      return;
    }
    holder?.update(target);
    const name = `autoscaler ${id.namespace}/${id.name}`;
    const options = {
      world,
      name,
      heldSubject: subjects.held(id),
      total: this.total,
      wake: () => this.wake(key),
    };
    tracked.holder = holder ?? new Holder(options, target);
  }

  /** Follows the autoscaler's target, its pods and the ServiceAccounts of its namespace. */
  private track(key: string, autoscaler: HorizontalPodAutoscaler): Tracked {
    const { namespace } = idOfKey(key);
    const plural = targetKind(this.host, autoscaler)?.plural;
    const targetKey = plural && keyOf({ plural, namespace, name: autoscaler.spec!.scaleTargetRef.name });
    const before = this.tracked.get(key);
    if (before && before.targetKey === targetKey) return before;
    before?.unwatch();
    const unwatch = this.host.view.onChange(
      (change) => {
        const changed = idOfKey(change.key);
        if (changed.namespace !== namespace) return;
        const isOwnPod = () => [change.before, change.now].some((pod) => pod && tracked.isSelected?.(pod));
        if (
          changed.plural === 'pods'
            ? isOwnPod()
            : changed.plural === 'serviceaccounts' || change.key === targetKey
        )
          this.refresh(key);
      },
      [...new Set(['pods', 'serviceaccounts', plural ?? 'pods'])],
    );
    const tracked: Tracked = { targetKey, unwatch, holder: before?.holder };
    this.tracked.set(key, tracked);
    return tracked;
  }

  private readTarget(
    tracked: Tracked,
    autoscaler: HorizontalPodAutoscaler,
    service: MicroService,
    namespace: string,
  ): Target {
    const { id, replicas = 0, selector } = findTarget(this.host, autoscaler, namespace);
    const template = servingTemplate(this.host.view, id)?.spec;
    if (!selector || !template)
      throw new Error('the target needs a selector and a pod template in spec.template');
    this.checkAccount(service, namespace, serviceAccountNameOf(template));
    tracked.isSelected = selects(selector);
    // At zero, a holder takes any pod for a stopping one, and would keep requests from it after scaling up.
    const keepsPod = replicas === 0 && triesFirstRelease(this.host.view, id);
    const pods = selectedPods(this.host.view, namespace, selector).filter(
      ({ metadata, status }) => !isTerminalPhase(status?.phase) && (!keepsPod || metadata.deletionTimestamp),
    );
    return { service, replicas, pods };
  }

  /** Otherwise, whoever may create an autoscaler could take the requests of any service. */
  private checkAccount(service: MicroService, namespace: string, name: string): void {
    const account = this.host.view.get(keyOf({ plural: 'serviceaccounts', namespace, name }))?.record.object;
    const allowed = declaredGrant(account)?.subscribe ?? [];
    const refused = [...service.subjects.map(({ subject }) => subject), statsSubject(service)]
      .filter((subject) => !allowed.some((one) => coversSubject(one, subject)))
      .map((subject) => JSON.stringify(subject));
    if (refused.length === 0) return;
    const fix = `see its annotation ${GRANT_ANNOTATIONS.subscribe}`;
    throw new Error(`ServiceAccount "${name}" may not subscribe to ${refused.join(', ')}: ${fix}`);
  }
}
