// The agent's CPU use for the probes of a full node.
import type { Figure } from './figures.ts';
import { createPods } from './load.ts';
import { cpuSeconds } from './process-usage.ts';
import { deleteAllPods, openRealTestbed, type RealTestbed, realPod } from './real-testbed.ts';

const PODS = 100;
const WATCHED_SECONDS = 30;
/** Time for the first round of probes and readiness reports to finish. */
const SETTLE_MS = 10_000;

/** An HTTP server that answers the probes with small files. */
const HTTP_SERVER = { command: ['httpd', '-f', '-p', '8080', '-h', '/etc'] };
const PROBES: Readonly<Record<string, object>> = {
  tcp: { tcpSocket: { port: 8080 } },
  http: { httpGet: { path: '/hostname', port: 8080 } },
  exec: { exec: { command: ['true'] } },
};

/**
 * `probe-load-*`: the agent's CPU use with 100 pods, each probed once a second. Baseline: the same pods without probes.
 */
export async function probeLoad(): Promise<Figure[]> {
  await using testbed = await openRealTestbed();
  const measured = async (kind: string, probe: object) => {
    const pod = (name: string) => realPod(name, { ...HTTP_SERVER, ...probe });
    await createPods(testbed.world, { count: PODS, prefix: kind, inFlight: 10, pod });
    const share = await agentCpuPercent(testbed);
    await deleteAllPods(testbed.client);
    return share;
  };
  const baseline = await measured('none', {});
  const figures: Figure[] = [];
  for (const [kind, action] of Object.entries(PROBES)) {
    const value = await measured(kind, { readinessProbe: { ...action, periodSeconds: 1 } });
    figures.push({ name: `probe-load-${kind}`, value, unit: '% of a core', baseline });
  }
  return figures;
}

/** The agent's CPU use after the pods have settled, in percent of a core. */
async function agentCpuPercent({ agent, world }: RealTestbed): Promise<number> {
  await world.clock.sleep(SETTLE_MS);
  const before = cpuSeconds(agent.pid!);
  await world.clock.sleep(WATCHED_SECONDS * 1_000);
  return ((cpuSeconds(agent.pid!) - before) / WATCHED_SECONDS) * 100;
}
