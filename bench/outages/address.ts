// Measures how long a load balancer's address is unreachable when the machine that announces it is cut off. It needs
// real packets, so it runs in a lab, where each of three machines has a nats-server, a host, an agent and one pod.
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { performance } from 'node:perf_hooks';
import { readLab } from '../../lab/machines/lab.ts';
import { addressIn, labPaths } from '../../lab/machines/plan.ts';
import type { Figure } from '../figures.ts';
import { listOf, troupe } from './computer.ts';
import { Waits } from './waits.ts';

const CALLERS = 6;
const PORT = 80;
/** Shorter than the kernel's first retransmission, so that each attempt is one packet. */
const CONNECT_MS = 500;

/**
 * `address-loss`: the longest wait for a connection. `address-loss-errors`: the time from the cut to the last failed
 * attempt, which also covers the removal of the lost pod from the endpoints.
 */
export async function addressLoss(): Promise<Figure[]> {
  const directory = mkdtempSync('/tmp/tlab-');
  const lab = (...words: string[]) =>
    troupe(['lab', ...words, '--name', `bench${process.pid}`, '--directory', directory]);
  const run = (args: readonly string[], input?: string) =>
    troupe(['--context-file', labPaths(directory).context, ...args], input);
  try {
    const size = ['--nodes', '3', '--hosts', '3', '--nats', '3', '--shared'];
    await lab('up', ...size, '--image', 'busybox', '--profile', 'troupe');
    const address = addressIn(readLab(directory)!.segments[0]!, 200);
    await run(['apply', '-f', '-'], listOf(objects(address)));
    await run(['rollout', 'status', 'daemonset/web']);
    await using waits = new Waits(CALLERS, () => openConnection(address));
    await waits.untilCalm();
    const service = JSON.parse(await run(['get', 'service', 'web', '-o', 'json']));
    waits.reset();
    await waits.untilCalm();
    const baseline = waits.longestMs;
    await lab('cut', service.status.loadBalancer.announcedBy);
    const cutAt = performance.now();
    await waits.untilCalm();
    return [
      { name: 'address-loss', value: waits.longestMs, unit: 'ms', baseline },
      { name: 'address-loss-errors', value: waits.troubledAt - cutAt, unit: 'ms' },
    ];
  } finally {
    await lab('down');
    rmSync(directory, { recursive: true, force: true });
  }
}

function objects(address: string): object[] {
  const labels = { app: 'web' };
  const containers = [{ name: 'web', image: 'busybox', command: ['httpd', '-f', '-p', String(PORT)] }];
  const pool = { name: 'load-balancer', namespace: 'kube-system' };
  return [
    { apiVersion: 'v1', kind: 'ConfigMap', metadata: pool, data: { pool: `${address}/32` } },
    {
      apiVersion: 'apps/v1',
      kind: 'DaemonSet',
      metadata: { name: 'web' },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: { containers } } },
    },
    {
      apiVersion: 'v1',
      kind: 'Service',
      metadata: { name: 'web' },
      spec: { type: 'LoadBalancer', selector: labels, ports: [{ port: PORT }] },
    },
  ];
}

async function openConnection(address: string): Promise<void> {
  const socket = connect(PORT, address).on('error', () => {});
  await once(socket, 'connect', { signal: AbortSignal.timeout(CONNECT_MS) }).finally(() => socket.destroy());
}
