// A sandbox for each tenant. A use starts its pod, and ten idle minutes remove the pod but keep the files.
import { type Client, defineKind, effect, type RelatedChanged, TroupeError } from 'troupe';
import { assign, setup } from 'xstate';
import { claimOf, podOf } from './sandbox-pod.ts';

const podIn = ({ children }: RelatedChanged) => children.find(({ kind }) => kind === 'Pod');
const phaseIn = (event: RelatedChanged) => podIn(event)?.status?.phase;
const problemIn = (event: RelatedChanged) =>
  podIn(event)?.status?.initContainerStatuses?.[0]?.state?.waiting?.message ??
  podIn(event)?.status?.containerStatuses?.[0]?.state?.waiting?.message ??
  podIn(event)?.status?.conditions?.find(({ type }: { type: string }) => type === 'PodScheduled')?.message;
const again = (target: string) => ({ target, reenter: true });

const machine = setup({
  types: {} as {
    context: { problem?: string };
    events: { type: 'use' } | { type: 'effect.failed'; message: string } | RelatedChanged;
  },
  actions: { createPod: effect(), deletePod: effect() },
  delays: { idle: 600_000 },
}).createMachine({
  context: { problem: undefined },
  initial: 'creating',
  on: {
    'related.changed': [
      { guard: ({ event }) => !podIn(event), target: '.creating' },
      { guard: ({ event }) => phaseIn(event) === 'Running', target: '.ready' },
      { guard: ({ event }) => ['Failed', 'Succeeded'].includes(phaseIn(event)), target: '.replacing' },
      { target: '.starting', actions: assign({ problem: ({ event }) => problemIn(event) }) },
    ],
  },
  states: {
    creating: {
      entry: [assign({ problem: undefined }), 'createPod'],
      after: { 5000: again('creating') },
      on: { 'effect.failed': { target: 'idle', actions: assign({ problem: ({ event }) => event.message }) } },
    },
    starting: { after: { idle: 'idle' }, on: { use: again('starting') } },
    ready: {
      after: { idle: 'idle' },
      on: { use: again('ready'), 'related.changed': { guard: ({ event }) => phaseIn(event) === 'Running' } },
    },
    idle: {
      entry: 'deletePod',
      on: { use: 'replacing', 'effect.failed': 'starting', 'related.changed': {} },
    },
    replacing: {
      entry: 'deletePod',
      after: { 5000: again('replacing') },
      on: { 'related.changed': { guard: ({ event }) => Boolean(podIn(event)) } },
    },
  },
});

export const Sandbox = defineKind({
  kind: 'Sandbox',
  machine,
  owns: ['Pod', 'PersistentVolumeClaim'],
  effects: {
    async createPod(_, scope) {
      await scope.apply(claimOf(scope.uid));
      await scope.apply(podOf(scope.uid));
    },
    deletePod: (_, scope) => scope.delete(podOf(scope.uid)),
  },
});

/** Restarts the idle time, and resolves to the running pod. Waits ten seconds for a node with room. */
export async function useSandbox(cluster: Client, tenant: string) {
  const sandbox = cluster.actor(Sandbox, { id: tenant });
  await sandbox.send({ type: 'use' });
  const { metadata, status } = await sandbox
    .until((now) => now.status.phase === 'ready', { withinMs: 10_000 })
    .catch(() =>
      sandbox.until(({ status: now }) => now.phase === 'ready' || !!now.context.problem, {
        withinMs: 110_000,
      }),
    );
  if (status.phase !== 'ready') throw new TroupeError('UNAVAILABLE', status.context.problem!);
  return cluster.pod(podOf(metadata.uid!).metadata.name);
}
