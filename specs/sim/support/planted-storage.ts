// Planted bugs in the guarantees of claims and volumes: one volume per claim, one claim per volume, one pod per
// ReadWriteOncePod volume, and retained data.

import type { PerformEffect } from '../../../actors/machines/index.ts';
import { NodeTable } from '../../../actors/pod/node-table.ts';
import { PersistentVolumeClaim } from '../../../actors/volume/claim/actor.ts';
import { volumeMachine } from '../../../actors/volume/persistent-volume/machine.ts';
import { type PlantedBug, replaceMethod } from './planting.ts';
import { NO_FAULTS, type Swarm } from './swarm.ts';

/** Real agents, and clients that send storage requests half of the time. */
export const STORAGE_SWARM: Partial<Swarm> = {
  realAgents: true,
  duplicateNodeName: false,
  services: false,
  nodes: 3,
  clients: 3,
  pods: 6,
  requestIntervalMs: 300,
  storageShare: 0.5,
  faultPhaseMs: 25_000,
  shapes: ['storing', 'server'],
};

const claimEffects = PersistentVolumeClaim.effects as Record<'bind' | 'provision', PerformEffect>;

type Guards = Record<string, (...args: any[]) => boolean>;

/** Replaces guards of the volume's machine with constants. */
function stubGuards(results: Readonly<Record<string, boolean>>) {
  const guards = volumeMachine.implementations.guards as unknown as Guards;
  const originals = { ...guards };
  for (const [guard, result] of Object.entries(results)) guards[guard] = () => result;
  return { remove: () => void Object.assign(guards, originals) };
}

export const PLANTED_STORAGE_BUGS: readonly PlantedBug[] = [
  {
    name: 'a claim binds a volume without confirmation from the volume',
    expectedViolations: ['a volume is bound to one claim'],
    withinSeeds: 5,
    // Several hosts with latency, so that each acts before it sees the others' writes.
    swarm: { ...NO_FAULTS, ...STORAGE_SWARM, hosts: 3, latencyMs: 40 },
    plant: () => {
      const { bind } = claimEffects;
      claimEffects.bind = async ({ volume }: { volume: string }) => {
        return { type: 'claim.bound', volume, capacity: {}, accessModes: [] };
      };
      return {
        remove: () => {
          claimEffects.bind = bind;
        },
      };
    },
  },
  {
    name: 'neither scheduling nor the volume checks for another pod that uses it',
    expectedViolations: ['a ReadWriteOncePod volume is used by one pod'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...STORAGE_SWARM, shapes: ['storing'] },
    plant: () => {
      const plants = [stubGuards({ mayAttach: true }), replaceMethod(NodeTable, 'usersOf', () => () => [])];
      return { remove: () => plants.forEach(({ remove }) => void remove()) };
    },
  },
  {
    name: 'a volume is deleted regardless of its reclaim policy',
    expectedViolations: ['a retained volume is never deleted'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...STORAGE_SWARM },
    plant: () => stubGuards({ shouldDelete: true, shouldRetain: false }),
  },
  {
    name: 'a claim has its volume provisioned on two nodes',
    expectedViolations: ['a volume is provisioned only once per claim'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...STORAGE_SWARM },
    plant: () => {
      const { provision } = claimEffects;
      claimEffects.provision = async (params, scope) => {
        const next = (Number(params.provisionPlan.node.slice(1)) + 1) % STORAGE_SWARM.nodes!;
        await provision({ ...params, provisionPlan: { ...params.provisionPlan, node: `n${next}` } }, scope);
        return provision(params, scope);
      };
      return {
        remove: () => {
          claimEffects.provision = provision;
        },
      };
    },
  },
];
