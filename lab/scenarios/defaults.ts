// The default faults and invariants, for runs that specify none.
import type { ScenarioSpec } from './spec.ts';

export const DEFAULT_INVARIANTS: NonNullable<ScenarioSpec['invariants']> = [
  { type: 'service-available', maxGap: '60s' },
  { type: 'converges' },
  { type: 'drains-finish' },
  { type: 'work-once' },
  { type: 'jobs-succeed' },
];

/** At most one node fails, so an application with replicas on two nodes can pass. */
export const DEFAULT_SPEC: ScenarioSpec = {
  duration: '10m',
  faults: [
    {
      type: 'random',
      steps: [
        { type: 'node-kill', duration: '7m' },
        { type: 'node-pause', duration: '2m' },
        { type: 'node-drain', duration: '2m' },
        { type: 'partition', duration: '2m' },
      ],
    },
    {
      type: 'random',
      count: 2,
      steps: [
        { type: 'pod-kill' },
        { type: 'container-kill' },
        { type: 'host-crash', duration: '15s' },
        { type: 'store-outage', duration: '10s' },
      ],
    },
    // These last for the whole phase, so that they also affect the recovery from the other faults.
    { type: 'message-loss', percent: 1 },
    { type: 'message-duplication', percent: 2 },
    { type: 'message-reordering', percent: 2 },
    { type: 'write-ack-loss', percent: 3 },
  ],
};
