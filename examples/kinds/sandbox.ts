// A sandbox for each tenant. Its first use starts a pod, and ten idle minutes remove it.
import {
  type Cluster,
  type ClusterOptions,
  defineKind,
  effect,
  type RelatedChanged,
  startCluster,
} from 'troupe';
import { assign, setup } from 'xstate';

const labels = { app: 'sandbox' };

const podOf = (uid: string) => ({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: `sandbox-${uid}`, labels },
  spec: {
    restartPolicy: 'Never',
    terminationGracePeriodSeconds: 1,
    automountServiceAccountToken: false,
    enableServiceLinks: false,
    securityContext: { runAsUser: 1000, runAsGroup: 1000, seccompProfile: { type: 'RuntimeDefault' } },
    volumes: [{ name: 'work', emptyDir: {} }],
    containers: [
      {
        name: 'main',
        image: 'sandbox:1',
        // The shell reaps orphaned processes, which would count towards the PID limit.
        command: ['sh', '-c', 'sleep infinity & wait'],
        workingDir: '/work',
        volumeMounts: [{ name: 'work', mountPath: '/work' }],
        securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: ['ALL'] } },
        resources: {
          requests: { cpu: '10m', memory: '64Mi' },
          limits: { cpu: '1', memory: '256Mi', 'ephemeral-storage': '100Mi' },
        },
      },
    ],
  },
});

const phaseOf = ({ children }: RelatedChanged) => children[0]?.status?.phase;

const machine = setup({
  types: {} as { context: { pod?: string }; events: { type: 'use' } | RelatedChanged },
  actions: { createPod: effect(), deletePod: effect() },
}).createMachine({
  initial: 'creating',
  on: {
    'related.changed': [
      { guard: ({ event }) => event.children.length === 0, target: '.creating' },
      { guard: ({ event }) => ['Failed', 'Succeeded'].includes(phaseOf(event)), target: '.replacing' },
      { guard: ({ event }) => phaseOf(event) !== 'Running', target: '.starting' },
      { target: '.ready', actions: assign({ pod: ({ event }) => event.children[0]!.metadata.name }) },
    ],
  },
  states: {
    creating: { entry: 'createPod', after: { 5000: { target: 'creating', reenter: true } } },
    replacing: { entry: 'deletePod', after: { 5000: { target: 'replacing', reenter: true } } },
    starting: {},
    ready: { exit: assign({ pod: undefined }) },
  },
});

export const Sandbox = defineKind({
  kind: 'Sandbox',
  machine,
  owns: ['Pod'],
  expireAfter: { idle: '10m' },
  replies: { use: ({ context }) => context },
  effects: {
    createPod: (_, scope) => scope.apply(podOf(scope.uid)),
    deletePod: (_, scope) => scope.delete(podOf(scope.uid)),
  },
});

/** Starts a cluster whose sandboxes have no network. */
export async function startSandboxes(options: ClusterOptions): Promise<Cluster> {
  const cluster = await startCluster({ definitions: [Sandbox], ...options });
  await cluster.resource('networkpolicies').apply({
    metadata: { name: 'sandboxes' },
    spec: { podSelector: { matchLabels: labels }, policyTypes: ['Ingress', 'Egress'] },
  });
  return cluster;
}

/** Restarts the tenant's idle time, and resolves to its pod once that runs. */
export async function useSandbox(cluster: Cluster, tenant: string) {
  const sandbox = cluster.actor(Sandbox, { id: tenant });
  await sandbox.ask({ type: 'use' });
  const { status } = await sandbox.until((now) => now.status.phase === 'ready', { withinMs: 120_000 });
  return cluster.pod(status.context.pod!);
}
