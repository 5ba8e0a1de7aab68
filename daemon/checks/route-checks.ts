// Finds routes of the computer, such as those of a VPN, that overlap the pod or Service network.

import { NODE_PREFIX } from '../../actors/node/effects.ts';
import type { ClusterNetworks } from '../../actors/resources/index.ts';
import { isDefaultRoute } from '../../drivers/computer/real-computer.ts';
import { type KernelRoute, routeText } from '../../drivers/network/foreign-routes.ts';
import { routeMetric } from '../../drivers/network/real-routes.ts';
import { overlaps, subnetsOf } from '../../schemas/ipv4-range.ts';
import { type Check, type ComputerProbe, missing, ok, warning } from './check.ts';

/** Candidates for a free network to suggest. Docker allocates from 172.17.0.0 upwards. */
const SPARE_NETWORKS = ['172.28.0.0/14', '10.240.0.0/12', '100.64.0.0/10', '198.18.0.0/15'];
const TROUPE_BRIDGE = /^troupe[0-9a-f]{9}$/;
const ROUTES_SHOWN = 3;

/** If `hasPodCidr` is true, the node already has its pod range, so an overlap cannot prevent it from starting. */
export async function routeChecks(
  probe: ComputerProbe,
  { podNetwork, serviceNetwork }: ClusterNetworks,
  hasPodCidr: boolean,
): Promise<Check[]> {
  const { exitCode, stdout } = await probe.run('ip', ['-j', '-4', 'route', 'show', 'table', 'all']);
  if (exitCode !== 0) return [];
  const routes = (JSON.parse(stdout || '[]') as KernelRoute[]).filter(
    ({ dst, table, type }) => table !== 'local' && type !== 'throw' && !isDefaultRoute(dst),
  );
  const taken = [podNetwork, serviceNetwork, ...routes.map(({ dst }) => dst)];
  const [forPods = '<network>', forServices = '<network>'] = SPARE_NETWORKS.flatMap((spare) =>
    freeRanges(spare, 16, taken),
  );
  const foreign = withoutTroupe(routes);
  const checks: Check[] = [];
  // Nodes avoid the routes of the main table when they allocate a pod range.
  const main = routes.filter(({ table }) => table === undefined);
  const isBlocked =
    !hasPodCidr &&
    freeRanges(
      podNetwork,
      NODE_PREFIX,
      main.map(({ dst }) => dst),
    ).length === 0;
  const pods = overlapText('pod', podNetwork, isBlocked ? main : foreign);
  const services = overlapText('Service', serviceNetwork, foreign);
  const flags = [
    pods && `--cluster-cidr ${forPods}`,
    services && `--service-cluster-ip-range ${forServices}`,
  ];
  const fix = `remove the route, or create the cluster with ${flags.filter(Boolean).join(' ')}`;
  if (isBlocked) checks.push(missing('routes', `${pods}: no pod range is left for this node`, fix));
  else if (pods) checks.push(warning('routes', `${pods}: addresses in both may be unreachable`, fix));
  if (services) checks.push(warning('routes', `${services}: a cluster IP may hide a remote address`, fix));
  return checks.length > 0 ? checks : [ok('routes', `none overlaps ${podNetwork} or ${serviceNetwork}`)];
}

function freeRanges(network: string, prefix: number, taken: readonly string[]): string[] {
  const inside = taken.filter((other) => overlaps(other, network));
  return [...subnetsOf(network, prefix)].filter((range) => !inside.some((other) => overlaps(other, range)));
}

/** Leaves out the routes of every Troupe node on this computer. */
function withoutTroupe(routes: readonly KernelRoute[]): KernelRoute[] {
  const bridges = routes.map(({ dev = '' }) => dev).filter((dev) => TROUPE_BRIDGE.test(dev));
  const metrics = bridges.map(routeMetric);
  return routes.filter(({ dev = '', metric = 0 }) => !bridges.includes(dev) && !metrics.includes(metric));
}

function overlapText(kind: string, network: string, routes: readonly KernelRoute[]): string | undefined {
  const found = routes.filter(({ dst }) => overlaps(dst, network));
  if (found.length === 0) return undefined;
  const shown = found.slice(0, ROUTES_SHOWN).map((route) => `"${routeText(route)}"`);
  const more = found.length > ROUTES_SHOWN ? ` and ${found.length - ROUTES_SHOWN} more` : '';
  return `the ${kind} network ${network} overlaps the route${found.length > 1 ? 's' : ''} ${shown.join(', ')}${more}`;
}
