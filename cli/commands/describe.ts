// `troupe describe`: prints a readable description of one or more objects, with their Events.
import type { Client } from '../../client/index.ts';
import { ownedReplicaSets } from '../../client/rollout/revisions.ts';
import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import type { Event } from '../../schemas/event.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { LimitRange } from '../../schemas/limit-range.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type EndpointSlice, SERVICE_NAME } from '../../schemas/service/endpoint-slice.ts';
import type { CronJob } from '../../schemas/workload/cron-job.ts';
import type { DaemonSet } from '../../schemas/workload/daemon-set.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { Job } from '../../schemas/workload/job.ts';
import type { ReplicaSet } from '../../schemas/workload/replica-set.ts';
import type { StatefulSet } from '../../schemas/workload/stateful-set.ts';
import type { CommandDefinition } from '../command.ts';
import { describeBudget } from '../describe/budget.ts';
import { describeObject } from '../describe/generic.ts';
import { describeCronJob, describeJob } from '../describe/job.ts';
import { describeLimitRange, describeNamespace, describeQuota } from '../describe/namespace.ts';
import { describeNode } from '../describe/node.ts';
import { describePod } from '../describe/pod.ts';
import { describeEndpoints, describeService, describeSlice } from '../describe/service.ts';
import { describeDaemonSet, describeStatefulSet } from '../describe/sets.ts';
import { describeClaim, describeClass, describePersistentVolume } from '../describe/storage.ts';
import { describeConfigMap, describeSecret } from '../describe/values.ts';
import { describeDeployment, describeReplicaSet } from '../describe/workload.ts';
import { DescribeWriter } from '../describe/writer.ts';
import { serverErrorText, UsageError } from '../errors.ts';
import { clientPath, discoverSelections } from '../resources.ts';
import type { Session } from '../session.ts';

interface DescribeOptions {
  readonly allNamespaces?: boolean;
  readonly selector?: string;
  readonly showEvents?: string | true;
}

export const command: CommandDefinition<DescribeOptions> = {
  declare(command) {
    command
      .argument('[resources...]', 'KIND [NAME_PREFIX...] or KIND/NAME...')
      .usage('(KIND [NAME_PREFIX | -l LABELS] | KIND/NAME...) [options]')
      .option('-A, --all-namespaces', 'include all namespaces')
      .option('-l, --selector <labels>', 'label selector, such as app=web')
      .option('--show-events [show]', "include the object's events", 'true')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Describe a pod',
          '  troupe describe pod/web',
          '',
          '  # Describe all nodes',
          '  troupe describe nodes',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const selections = await discoverSelections(session, args, 'describe');
    const client = await session.client();
    const errors: TroupeError[] = [];
    const pages: string[] = [];
    let named = false;
    for (const { kind, names } of selections) {
      if (names.length > 0 && options.selector) {
        throw new UsageError('name cannot be provided when a selector is specified');
      }
      named ||= names.length > 0;
      const { objects, missing } = await findObjects(session, client, kind, names, options).catch(
        (error: unknown) => {
          if (!hasCode(error, 'FORBIDDEN')) throw error;
          return { objects: [], missing: [error] };
        },
      );
      errors.push(...missing);
      for (const object of objects) pages.push(await describeOne(session, client, kind, object, options));
    }
    session.io.stdout.write(pages.join('\n\n'));
    for (const error of errors) session.warn(serverErrorText(error));
    if (pages.length === 0 && !named && errors.length === 0) {
      const namespaced = selections.some(({ kind }) => kind.namespaced) && !options.allNamespaces;
      session.warn(`No resources found${namespaced ? ` in ${session.namespace} namespace.` : ''}`);
    }
    return errors.length > 0 ? 1 : 0;
  },
};

/** A name that matches no object exactly is treated as a name prefix. */
async function findObjects(
  session: Session,
  client: Client,
  kind: Kind,
  names: readonly string[],
  options: DescribeOptions,
): Promise<{ objects: KubeObject[]; missing: TroupeError[] }> {
  const namespace = options.allNamespaces ? undefined : session.namespace;
  const criteria = { namespace, labelSelector: options.selector };
  if (names.length === 0)
    return { objects: (await client.list(exactPlural(kind), criteria)).items, missing: [] };
  const objects: KubeObject[] = [];
  const missing: TroupeError[] = [];
  for (const name of names) {
    try {
      objects.push(await client.get(exactPlural(kind), clientPath(kind, session.namespace, name)));
    } catch (error) {
      if (hasCode(error, 'FORBIDDEN')) {
        missing.push(error);
        continue;
      }
      if (!hasCode(error, 'NOT_FOUND')) throw error;
      const { items } = await client.list(exactPlural(kind), criteria);
      const found = items.filter(({ metadata }) => metadata.name.startsWith(name));
      objects.push(...found);
      if (found.length === 0) missing.push(error);
    }
  }
  return { objects, missing };
}

async function describeOne(
  session: Session,
  client: Client,
  kind: Kind,
  object: KubeObject,
  options: DescribeOptions,
): Promise<string> {
  const page = new DescribeWriter({
    nowMs: session.clock.now(),
    utcOffsetMinutes: session.io.utcOffsetMinutes,
  });
  const showEvents = String(options.showEvents ?? 'true') !== 'false' && kind.plural !== 'events';
  const events = showEvents ? await eventsOf(client, object) : undefined;
  await describeByKind(page, client, kind, object, events);
  return page.toString();
}

async function describeByKind(
  page: DescribeWriter,
  client: Client,
  kind: Kind,
  object: KubeObject,
  events: Event[] | undefined,
): Promise<void> {
  switch (kind.plural) {
    case 'pods':
      return describePod(page, object as Pod, events);
    case 'nodes':
      return describeNode(page, object, await podsOnNode(client, object.metadata.name), events);
    case 'namespaces':
      return describeNamespace(page, object, ...(await listQuotasAndRanges(client, object.metadata.name)));
    case 'resourcequotas':
      return describeQuota(page, object);
    case 'limitranges':
      return describeLimitRange(page, object as LimitRange);
    case 'configmaps':
      return describeConfigMap(page, object, events);
    case 'secrets':
      return describeSecret(page, object);
    case 'poddisruptionbudgets':
      return describeBudget(page, object, events);
    case 'services':
      return describeService(page, object, await slicesOf(client, object), events);
    case 'endpoints':
      return describeEndpoints(page, object, events);
    case 'endpointslices':
      return describeSlice(page, object, events);
    case 'deployments':
      return describeDeployment(
        page,
        object as Deployment,
        await ownedReplicaSets(client, object as Deployment),
        events,
      );
    case 'replicasets':
    case 'replicationcontrollers':
      return describeReplicaSet(page, object as ReplicaSet, await podsInNamespace(client, object), events);
    case 'daemonsets':
      return describeDaemonSet(page, object as DaemonSet, await podsInNamespace(client, object), events);
    case 'cronjobs':
      return describeCronJob(page, object as CronJob, events);
    case 'jobs':
      return describeJob(page, object as Job, events);
    case 'statefulsets':
      return describeStatefulSet(page, object as StatefulSet, await podsInNamespace(client, object), events);
    case 'persistentvolumes':
      return describePersistentVolume(page, object, events);
    case 'persistentvolumeclaims': {
      const pods = await podsInNamespace(client, object);
      return describeClaim(page, object, { pods, usedBytes: await measureUsedBytes(client, object), events });
    }
    case 'storageclasses':
      return describeClass(page, object, events);
    default:
      return describeObject(page, object, events);
  }
}

/** Events are optional: if they cannot be listed, the object is described without them. */
async function eventsOf(client: Client, { kind, metadata }: KubeObject): Promise<Event[] | undefined> {
  const { name, namespace, uid = '' } = metadata;
  const fieldSelector = `involvedObject.name=${name},involvedObject.kind=${kind}`;
  try {
    const { items } = await client.list('events', { namespace, fieldSelector });
    const events = items as Event[];
    return events.filter(({ involvedObject }) => !involvedObject.uid || !uid || involvedObject.uid === uid);
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
    return undefined;
  }
}

/** The volume's usage is optional, because its node may be unreachable. */
async function measureUsedBytes(client: Client, { metadata }: KubeObject): Promise<number | undefined> {
  return client.measure(`${metadata.namespace}/${metadata.name}`).catch(() => undefined);
}

async function slicesOf(client: Client, { metadata }: KubeObject): Promise<EndpointSlice[]> {
  const { name, namespace } = metadata;
  const labelSelector = `${SERVICE_NAME}=${name}`;
  return (await client.list('endpointslices', { namespace, labelSelector })).items as EndpointSlice[];
}

/** Lists the pods in the object's namespace. */
async function podsInNamespace(client: Client, { metadata }: KubeObject): Promise<Pod[]> {
  return (await client.list('pods', { namespace: metadata.namespace })).items as Pod[];
}

async function podsOnNode(client: Client, node: string): Promise<Pod[]> {
  const fieldSelector = `spec.nodeName=${node},status.phase!=Succeeded,status.phase!=Failed`;
  return (await client.list('pods', { fieldSelector })).items as Pod[];
}

/** The user may lack permission for these lists. */
function listQuotasAndRanges(client: Client, namespace: string) {
  const itemsOf = <T>(list: Promise<{ readonly items: readonly T[] }>) =>
    list.then(
      ({ items }) => items,
      () => undefined,
    );
  return Promise.all([
    itemsOf(client.resource('resourcequotas').list({ namespace })),
    itemsOf(client.resource('limitranges').list({ namespace })),
  ]);
}
