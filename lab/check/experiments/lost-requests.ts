// Finds the containers and ports that lose requests while their Service has endpoints.
import type { Container } from '../../../schemas/pod/container.ts';
import type { Service } from '../../../schemas/service/kind.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { reachablePorts } from '../../engine/service-ports.ts';
import {
  type Application,
  type ContainerField,
  hasPort,
  podOf,
  serverFields,
  type Workload,
} from '../application.ts';
import type { Observation } from '../findings.ts';
import { isMonitoring, killsOf, measurementsOf, servingServices } from '../measure.ts';
import { counterpart } from '../release.ts';
import { REQUESTS_PER_SECOND, type Run } from '../trial.ts';

const DRAIN_SECONDS = 5;
/** A renamed port has no endpoint until the proxies learn of it, which takes less than this. */
const RENAME_SECONDS = 3;

export interface Server extends ContainerField {
  /** The ports of Services that lead to the container. */
  readonly routes: readonly { readonly service: Service; readonly port: number }[];
}

/** Native sidecars are left out, since they stop after these. */
const mainFields = (workload: Workload): ContainerField[] =>
  serverFields(workload).filter(({ container }) => workload.pod.containers.includes(container));

/** The containers that the Services send requests to. If none declares a targeted port, the first one serves. */
export function serversOf(workload: Workload, services = servingServices(workload)): Server[] {
  const fields = mainFields(workload);
  const routes = services.flatMap((service) =>
    service
      .spec!.ports!.filter((one) => !isMonitoring(one))
      .map(({ port, targetPort = port }) => ({
        service,
        port,
        field: fields.find(({ container }) => hasPort(container, targetPort)),
      })),
  );
  const fallback = routes.find(({ field }) => field)?.field ?? fields[0];
  return fields
    .map((field) => ({ ...field, routes: routes.filter((one) => (one.field ?? fallback) === field) }))
    .filter((server) => server.routes.length > 0);
}

/**
 * A simulated pod refuses requests once any of its containers has stopped. So if it has several, `rollOutWith` repeats
 * the rollout for each server, while the other containers keep serving after SIGTERM.
 */
export async function refusedRequests(
  first: Run,
  workload: Workload,
  rollOutWith: (server: Container) => Promise<Run>,
): Promise<Observation[]> {
  const proxied = servingServices(workload).filter(
    ({ spec }) => spec?.clusterIP !== 'None' && !spec?.publishNotReadyAddresses,
  );
  const servers = serversOf(workload, proxied);
  // A server may pass its requests on to these, so they must stay as long as it does.
  const helpers = mainFields(workload).filter(
    ({ container }) => !container.lifecycle?.preStop && !servers.some((one) => one.container === container),
  );
  const observations: Observation[] = [];
  for (const server of servers) {
    const { name, lifecycle } = server.container;
    const hook = lifecycle?.preStop;
    const lossIn = (run: Run) =>
      server.routes
        .flatMap(({ service, port }) => measurementsOf(run, [service]).filter((one) => one.port === port))
        .find(({ failures }) => failures.refused > 0);
    // A hook of unknown duration is assumed to wait for the proxies. One that is cut short has its own finding.
    if (!lossIn(first) || (hook && (!hook.sleep || killsOf(first, workload, name) > 0))) continue;
    const run = workload.pod.containers.length > 1 ? await rollOutWith(server.container) : first;
    const loss = lossIn(run);
    if (!loss) continue;
    const object = workload.label;
    const value = { sleep: { seconds: (hook?.sleep?.seconds ?? 0) + DRAIN_SECONDS } };
    observations.push({
      id: 'missing-prestop',
      severity: 'warning',
      object,
      path: `${server.path}.lifecycle.preStop`,
      effect:
        `${loss.failures.refused} of ${loss.requests} requests to port ${loss.port} ` +
        `of Service ${loss.service} are refused`,
      cause: `Container ${name} gets SIGTERM and closes its port before the proxies stop sending to it`,
      advice: 'Delay SIGTERM with a preStop hook, unless the server keeps serving for a few seconds itself',
      edits: [server, ...helpers].map(({ path }) => ({ object, path: `${path}.lifecycle.preStop`, value })),
      run,
    });
  }
  return observations;
}

/** The ports that served before an upgrade, and have no endpoint during it while another port of the Service has. */
export function interruptedPorts(run: Run, old: Workload, next: Application): Observation[] {
  return servingServices(old).flatMap((was) => {
    const service = counterpart(next.objects, was) as Service | undefined;
    const served = reachablePorts(was, podOf(old), undefined);
    return measurementsOf(run, [was]).flatMap(({ port, longestGapMs, failures }): Observation[] => {
      const index = service?.spec?.ports?.findIndex((one) => one.port === port) ?? -1;
      const isLost = failures.noEndpoint > RENAME_SECONDS * REQUESTS_PER_SECOND;
      if (!isLost || longestGapMs > 0 || index < 0 || !served.some((one) => one.port === port)) return [];
      return [
        {
          id: 'upgrade-downtime',
          severity: 'warning',
          object: labelOf(was),
          path: `spec.ports[${index}].targetPort`,
          workload: old.label,
          effect: `${failures.noEndpoint} requests to port ${port} of Service ${pathOf(was)} find no endpoint`,
          cause: 'The Service targets a port that none of the ready pods has',
          advice: 'Target the port by a name that both versions of the pods have',
          run,
        },
      ];
    });
  });
}
