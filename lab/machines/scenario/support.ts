// Rejects the parts of a scenario that the lab's machines cannot run, before anything starts.
import { TroupeError } from '../../../schemas/errors.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';
import { type FaultType, flattenSteps, type Scenario, type Step } from '../../scenarios/scenario.ts';
import { MAX_LAB_NODES } from '../plan.ts';
import { MAX_DELAY_MS } from '../traffic/rules.ts';

export const MACHINE_FAULTS: readonly FaultType[] = [
  'node-kill',
  'node-pause',
  'node-drain',
  'agent-crash',
  'host-crash',
  'host-pause',
  'host-throttle',
  'zone-outage',
  'pod-kill',
  'container-kill',
  'pod-pause',
  'disk-full',
  'disk-stall',
  'partition',
  'network-delay',
  'network-loss',
  'connection-refusal',
  'connection-reset',
  'message-loss',
  'message-delay',
  'store-outage',
  'store-restart',
  'clock-skew',
];

export const MACHINE_STEPS: readonly Step['type'][] = [
  ...MACHINE_FAULTS,
  'apply',
  'release',
  'delete',
  'scale',
  'rollout',
  'send',
  'exec',
  'wait',
  'settle',
  'node-upgrade',
  'serial',
  'parallel',
  'random',
];

/** Errors: `INVALID`, with the path of each unsupported field. */
export function checkMachineSupport({ steps, cluster, clients, streams, invariants }: Scenario): void {
  const findings = new Findings();
  const refuse = (path: string, what: string): void =>
    findings.forbidden(path, `only troupe sim run supports ${what}`);
  for (const step of flattenSteps(steps)) {
    const { id, type } = step;
    if (!MACHINE_STEPS.includes(type)) refuse(`${id}.type`, type);
    else if ('subject' in step) refuse(`${id}.subject`, 'faults by subject');
    else if (step.type === 'message-delay' && step.percent < 100)
      refuse(`${id}.percent`, 'delaying only some messages');
    else if (step.type === 'disk-full' && step.target.kind === 'Host')
      refuse(`${id}.target`, 'a full disk of a host');
    else if (step.type === 'network-delay' && step.delayMs > MAX_DELAY_MS)
      findings.forbidden(`${id}.delay`, `the lab delays a packet by at most ${MAX_DELAY_MS} ms`);
  }
  if (cluster.proxyDelayMs !== undefined) refuse('spec.cluster.proxyDelay', 'delayed proxies');
  if (cluster.skipIdleTime) refuse('spec.cluster.skipIdleTime', 'skipping idle time');
  if (streams) refuse('spec.streams', 'streams');
  if (clients) refuse('spec.clients', 'clients');
  for (const { id, type } of invariants)
    if (type === 'error-rate' || type === 'effect-count') refuse(`${id}.type`, type);
  if (cluster.nodes.length > MAX_LAB_NODES) refuse('spec.cluster.nodes', `more than ${MAX_LAB_NODES} nodes`);
  for (const [index, { name, capacity }] of cluster.nodes.entries()) {
    if (name !== `n${index + 1}`)
      refuse(`spec.cluster.nodes[${index}].name`, `a name other than n${index + 1}`);
    if (capacity) refuse(`spec.cluster.nodes[${index}].capacity`, 'a capacity per node');
  }
  const { causes } = findings;
  if (causes.length > 0) throw new TroupeError('INVALID', causesText(causes), { details: { causes } });
}
