// Planted bugs in a node's name, pods, routes and pod CIDR, and in the allocation and routing of Services.

import { Peers } from '../../../actors/node/agent/network/peers.ts';
import { ServiceDrainer } from '../../../actors/node/agent/network/proxy/drain.ts';
import { ServiceProxy } from '../../../actors/node/agent/network/proxy/proxy.ts';
import { PodWorkers } from '../../../actors/node/agent/pod/pod-workers.ts';
import { Membership } from '../../../actors/node/agent/registration/membership.ts';
import { nodeEffects } from '../../../actors/node/effects.ts';
import { deleteAllocation } from '../../../actors/service/allocation-records.ts';
import { LeakDetector } from '../../../actors/service/leak-detector.ts';
import type { EndpointSlice } from '../../../schemas/service/endpoint-slice.ts';
import { type PlantedBug, replaceMethod } from './planting.ts';
import { NO_FAULTS, type Swarm } from './swarm.ts';

/** A small cluster with real agents. Services are enabled only for the bugs that concern them. */
export const REAL_AGENTS: Partial<Swarm> = {
  realAgents: true,
  services: false,
  nodes: 2,
  clients: 2,
  requestIntervalMs: 500,
};

export const PLANTED_NODE_BUGS: readonly PlantedBug[] = [
  {
    name: 'a machine uses a node name that it was refused',
    expectedViolations: [
      'a machine that never held the node name starts no pod',
      'everything settles',
      'effects follow the commit',
      'a pod runs where it is bound',
    ],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, nodes: 1, duplicateNodeName: true },
    plant: () =>
      replaceMethod(
        Membership,
        'requestName',
        (claim) =>
          async function ignoringRefusal(this: any) {
            const verdict = await claim.call(this);
            if (typeof verdict !== 'object') return verdict;
            await this.onNameGranted(undefined);
            return 'held';
          },
      ),
  },
  {
    name: 'a machine keeps its pods running after it loses its node name',
    expectedViolations: ['everything settles'],
    withinSeeds: 10,
    swarm: {
      ...NO_FAULTS,
      ...REAL_AGENTS,
      nodes: 1,
      duplicateNodeName: true,
      faultEveryMs: 8_000,
      processFaults: { ...NO_FAULTS.processFaults, partition: true },
    },
    plant: () =>
      replaceMethod(
        Membership,
        'onRefused',
        () =>
          async function leavingPods(this: any) {
            this.options.podWorkers.pause();
            this.releaseName();
            this.options.onChange(false);
            return false;
          },
      ),
  },
  {
    name: 'a node keeps running a pod that is no longer assigned to it',
    expectedViolations: ['everything settles', 'a pod runs on one node'],
    withinSeeds: 10,
    swarm: {
      ...NO_FAULTS,
      ...REAL_AGENTS,
      faultEveryMs: 4_000,
      processFaults: { ...NO_FAULTS.processFaults, partition: true },
    },
    plant: () => replaceMethod(PodWorkers, 'terminateUnassigned', () => () => {}),
  },
  {
    name: 'pod routes are not updated for nodes that join later',
    expectedViolations: ['everything settles'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, nodes: 3, latencyMs: 40 },
    plant: () =>
      replaceMethod(
        Peers,
        'refreshNodes',
        (refreshNodes) =>
          async function once(this: any) {
            if (this.nodesByName.size === 0) await refreshNodes.call(this);
            this.listAt = Number.POSITIVE_INFINITY;
          },
      ),
  },
  {
    name: 'Service routes are not updated when EndpointSlices change',
    expectedViolations: ['everything settles'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, services: true, shapes: ['server'] },
    plant: () =>
      replaceMethod(
        ServiceProxy,
        'compile',
        (compile) =>
          function once(this: any) {
            if (this.isApplied) this.changed.clear();
            else compile.call(this);
          },
      ),
  },
  {
    name: 'an allocation is freed while its Service still uses it',
    expectedViolations: ['no two Services have the same IP or node port'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, services: true, shapes: ['server'] },
    plant: () =>
      replaceMethod(
        LeakDetector,
        'checkInUse',
        () =>
          function withoutCheck(this: any, claim: { key: string; revision: number }) {
            deleteAllocation(this.host.bucket, claim.key, claim.revision).catch(() => {});
          },
      ),
  },
  {
    name: 'a pod is stopped before the nodes stop routing to it',
    expectedViolations: ['traffic is drained from a pod before it is stopped'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, services: true, shapes: ['server'], latencyMs: 20 },
    plant: () => replaceMethod(ServiceDrainer, 'drainPod', () => async () => {}),
  },
  {
    name: 'the last pod on a node is stopped while node-local traffic still reaches it',
    expectedViolations: ['traffic is drained from a pod before it is stopped'],
    withinSeeds: 10,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, services: true, shapes: ['server'] },
    plant: () =>
      replaceMethod(
        ServiceDrainer,
        'routesTo',
        () =>
          function readyEndpointsOnly(this: any, key: string, uid: string) {
            const all: EndpointSlice[] = this.options.services.slices(key);
            const own = all.flatMap(({ endpoints }) => endpoints.filter((one) => one.targetRef?.uid === uid));
            return own.some(({ conditions }) => conditions?.ready);
          },
      ),
  },
  {
    name: 'a node takes a pod CIDR without checking that it is free',
    expectedViolations: ['no two nodes have the same pod CIDR', 'no two pods have the same IP'],
    withinSeeds: 2,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, nodes: 3 },
    plant: () => {
      const { claimCidr } = nodeEffects;
      nodeEffects.claimCidr = async () => ({ type: 'node.cidrClaimed', cidr: '10.244.7.0/24' });
      return {
        remove: () => {
          nodeEffects.claimCidr = claimCidr;
        },
      };
    },
  },
];
