// Injects the faults of a scenario into a simulated world.
import { SIGKILL_EXIT_CODE } from '../../drivers/simulated/runtime-container.ts';
import { type CommonFault, type FaultContext, injectCommonFault } from '../../library/fault-injection.ts';
import { chance, fullStoreRule, messageRule, watchBreakRule } from '../../messaging/memory/fault-rules.ts';
import type { Heal, Injection, WorldFault } from '../engine/world.ts';
import { throttle } from '../scenarios/throttle.ts';
import type { SimCluster } from './cluster.ts';
import type { Instance } from './containers.ts';
import type { SimHost } from './host.ts';
import { matchesImage } from './images.ts';
import type { Member } from './member.ts';
import {
  degradedStoreRule,
  fullLeaderRule,
  messageFilter,
  randomDelayMs,
  sitePartitionRule,
} from './network-faults.ts';
import type { SimWorld } from './world.ts';

/** Longer than a request's timeout, so that a duplicate can arrive after the retry. */
const MAX_DUPLICATE_DELAY_MS = 8_000;

export function injectFault(world: SimWorld, fault: WorldFault, injection: Injection): Heal {
  const { target, hit } = injection;
  const { running, probeFaults, pullFaults } = world.runtimes;
  const countHit = (isHit: boolean, what: string): boolean => {
    if (isHit) hit(what);
    return isHit;
  };
  const isTarget = ({ podUid, name }: Instance['identity'], container = name): boolean =>
    target?.kind === 'Pod' && podUid === target.pod.metadata.uid && name === container;
  if (fault.type === 'service-outage') {
    hit(`Service ${fault.service}`);
    return world.runtimes.startOutage({ service: fault.service });
  }
  if (fault.type === 'invocation-delay' || fault.type === 'invocation-failure' || fault.type === 'step-crash')
    return world.work.inject(fault, injection);
  if (!('target' in fault)) return injectClusterFault(world, fault, injection);
  switch (fault.type) {
    case 'container-kill':
      for (const [id, { identity, node }] of [...running]) {
        if (countHit(isTarget(identity, fault.container), `${target!.name}/${identity.name}`))
          node.runtime.exitContainer(id, SIGKILL_EXIT_CODE);
      }
      return () => {};
    case 'pod-pause':
    case 'pod-outage':
      hit(target!.name);
      return target?.kind === 'Pod'
        ? world.runtimes.startOutage({ podUid: target.pod.metadata.uid })
        : () => {};
    case 'probe-failure':
      return addWithUndo(probeFaults, (one) =>
        countHit(isTarget(one, fault.container), `probes of ${target!.name}`),
      );
    case 'pull-failure':
      return addWithUndo(pullFaults, (node, image) =>
        countHit(node === target!.name && matchesImage(fault.image ?? '*', image), `pulls of ${image}`),
      );
    default:
      if (fault.type === 'disk-full' && target!.kind === 'Host')
        return world.addRule(fullStoreRule(target!.name, hit));
      return injectComputerFault(world, fault, injection);
  }
}

function injectComputerFault(world: SimWorld, fault: WorldFault, injection: Injection): Heal {
  const { target, hit } = injection;
  const { name, kind } = target!;
  const [host, node] = [world.simHosts.get(name), world.simNodes.get(name)];
  const member = kind === 'Host' ? host : node;
  // A manifest can create a Node that has no computer.
  if (!member) return () => {};
  // Even if the computer is down already, the fault keeps it from recovering.
  hit(name);
  const withIsolation = (undo: Heal): Heal => {
    const reconnect = addWithUndo(world.runtimes.isolations, (other) => other === name);
    world.runtimes.notifyChange();
    return () => {
      const healed = undo();
      reconnect();
      world.runtimes.notifyChange();
      return healed;
    };
  };
  switch (fault.type) {
    case 'node-pause':
      return withIsolation(node!.freeze());
    case 'disk-full':
      return node!.fillDisk();
    case 'partition':
      return withIsolation(injectClusterFault(world, fault, injection, member));
    default:
      return injectClusterFault(world, fault, injection, member);
  }
}

/** Injects a fault of the network, of the store, or of the process of `member`. These need no simulated containers. */
export function injectClusterFault(
  cluster: SimCluster,
  fault: WorldFault,
  injection: Injection,
  member?: Member,
): Heal {
  const { hit, random } = injection;
  switch (fault.type) {
    case 'message-reordering':
      return cluster.addRule(
        messageRule(messageFilter(fault, injection), () => ({
          delayMs: randomDelayMs(random, fault.delayMs),
        })),
      );
    case 'watch-break':
      return cluster.addRule(watchBreakRule(chance(random, fault.percent), hit));
    case 'store-degradation':
      return cluster.addRule(degradedStoreRule(fault, injection));
    case 'store-restart':
      cluster.network.restart();
      hit('the store');
      return () => {};
    case 'site-partition':
      hit(fault.site === 'all' ? 'all sites' : `site ${fault.site}`);
      return cluster.addRule(sitePartitionRule(fault.site));
    case 'lease-rollback': {
      hit(`site ${fault.site}`);
      const rollBack = cluster.network.markVolatile();
      const reconnect = cluster.addRule(sitePartitionRule(fault.site));
      return () => {
        rollBack();
        reconnect();
      };
    }
    case 'leader-disk-full':
      hit(`site ${fault.site}`);
      return cluster.addRule(fullLeaderRule(fault.site));
    case 'agent-pause':
    case 'host-pause':
      return member!.pause();
    case 'host-throttle':
      return throttle(cluster.clock, fault.percent, () => member!.pause());
    case 'host-restart':
      return (member as SimHost).shutDown();
    case 'clock-skew':
      return member!.skewClock(fault.offsetMs);
    case 'clock-jump':
      member!.skewClock(fault.offsetMs);
      return () => {};
    default:
      return injectCommonFault(fault as CommonFault, faultContext(cluster, injection, member));
  }
}

function faultContext(cluster: SimCluster, injection: Injection, member: Member | undefined): FaultContext {
  const { hit, random, durationMs } = injection;
  const endMs = cluster.clock.monotonic() + durationMs;
  return {
    member,
    hit,
    random: () => random,
    addRule: (rule) => cluster.addRule(rule),
    messageFilter: (selector) => messageFilter(selector, injection),
    duplicateDelayMs: () => randomDelayMs(random, MAX_DUPLICATE_DELAY_MS),
    watchDelayMs: () => endMs - cluster.clock.monotonic(),
  };
}

function addWithUndo<T>(set: Set<T>, member: NoInfer<T>): Heal {
  set.add(member);
  return () => void set.delete(member);
}
