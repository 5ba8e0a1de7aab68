// Restarts pods while the registry or an admission webhook is down.
import type { Webhook, WebhookConfiguration } from '../../../schemas/extension/webhook-configuration.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import { type Application, isBatch, objectsOf, serverFields, type Workload } from '../application.ts';
import { causeOf, eventsOf, isFailedPull } from '../cause.ts';
import type { Observation } from '../findings.ts';
import { outageOf, servingServices, timedOut, waitedText } from '../measure.ts';
import { valueAt } from '../patch.ts';
import { type Experiment, objectName, patienceFor, targetOf } from '../trial.ts';

const isServer = (workload: Workload): boolean => !isBatch(workload) && workload.replicas > 0;

export const pullsAlways = ({ image = '', imagePullPolicy }: Container): boolean =>
  imagePullPolicy ? imagePullPolicy === 'Always' : !/(:(?!latest$)[^:/]+|@.+)$/.test(image);

export const registryOutage: Experiment = {
  name: 'registry-outage',
  appliesTo: (workload) =>
    isServer(workload) && serverFields(workload).some(({ container }) => pullsAlways(container)),
  async perform(workload, trials) {
    const target = targetOf(workload);
    const kills = serverFields(workload).map(
      ({ container }) =>
        ({ type: 'container-kill', target, count: 'all', container: container.name, at: '1s' }) as const,
    );
    const run = await trials.run({
      description: 'Restart every container while the registry is down for 1m',
      subjects: [workload],
      steps: [
        { type: 'parallel', steps: [{ type: 'pull-failure', count: 'all', duration: '1m' }, ...kills] },
      ],
    });
    const failures = eventsOf(run, workload).filter(isFailedPull);
    const failed = serverFields(workload).filter(({ container }) =>
      failures.some(({ involvedObject }) => involvedObject.fieldPath?.endsWith(`{${container.name}}`)),
    );
    if (!failed[0]) return [];
    const object = workload.label;
    const why = failed[0].container.imagePullPolicy ? '' : ', the default for the tag latest,';
    return [
      {
        id: 'restart-needs-registry',
        severity: servingServices(workload).length > 0 ? 'warning' : 'info',
        object,
        path: `${failed[0].path}.imagePullPolicy`,
        effect: outageOf(run, workload).text,
        cause: `imagePullPolicy Always${why} contacts the registry at every start, although the node has the image`,
        advice: 'Pin the image to a version or digest, and pull it only if it is not present',
        edits: failed.map(({ path }) => ({ object, path: `${path}.imagePullPolicy`, value: 'IfNotPresent' })),
        run,
      },
    ];
  },
};

interface ServedWebhook {
  readonly configuration: WebhookConfiguration;
  readonly webhook: Webhook;
  readonly path: string;
  readonly service: string;
  readonly backends: readonly Workload[];
}

function servedWebhooks({ objects, workloads }: Application): ServedWebhook[] {
  const configurations = [
    ...objectsOf(objects, 'mutatingwebhookconfigurations'),
    ...objectsOf(objects, 'validatingwebhookconfigurations'),
  ];
  const all = configurations.flatMap((configuration) =>
    (configuration.webhooks ?? []).map((webhook, index) => {
      const { namespace, name } = webhook.clientConfig.service ?? {};
      const service = `${namespace}/${name}`;
      const backends = workloads.filter((one) => isServer(one) && one.services.map(pathOf).includes(service));
      return { configuration, webhook, path: `webhooks[${index}]`, service, backends };
    }),
  );
  return all.filter(({ backends }) => backends.length > 0);
}

export const webhookOutage: Experiment = {
  name: 'webhook-outage',
  appliesTo: (workload, { app }) =>
    isServer(workload) && workload.kind !== 'Pod' && servedWebhooks(app).length > 0,
  async perform(workload, trials) {
    const webhooks = servedWebhooks(trials.app);
    const subjects = [...new Set([workload, ...webhooks.flatMap(({ backends }) => backends)])];
    const outages = [...new Set(webhooks.map(({ service }) => service))].map(
      (service) => ({ type: 'service-outage', service, duration: '20s' }) as const,
    );
    const kills = subjects.map(
      (one) => ({ type: 'pod-kill', graceful: true, target: targetOf(one), count: 'all', at: '1s' }) as const,
    );
    const run = await trials.run({
      description:
        'Delete the pods, and those of the admission webhooks, while the webhooks are down for 20s',
      subjects,
      edits: webhooks.map(({ configuration: value }) => ({ object: labelOf(value), path: '', value })),
      steps: [
        { type: 'parallel', steps: [...outages, ...kills] },
        { type: 'settle', object: objectName(workload), timeout: patienceFor(workload, trials) },
      ],
    });
    const cause = timedOut(run) ? causeOf(run, workload) : undefined;
    const blocking = webhooks.find(({ webhook }) => webhook.name === cause?.webhook);
    // The other workloads only suffer from the deadlock of a webhook's own pods.
    if (!blocking || !webhooks.some(({ backends }) => backends.includes(workload))) return [];
    const effect = `No pod of ${workload.label} can be created, even ${waitedText(run)} after the outage`;
    return [{ ...deadlock(blocking, workload), effect, run }];
  },
};

function deadlock({ configuration, webhook, path }: ServedWebhook, workload: Workload) {
  const object = labelOf(configuration);
  const labels = (valueAt(workload.object, 'spec.selector.matchLabels') as object) ?? workload.podLabels;
  const entries = Object.entries(labels);
  const [key, value] = entries.find(([name]) => /component$/.test(name)) ?? entries[0] ?? [];
  const expressions = [
    ...(webhook.objectSelector?.matchExpressions ?? []),
    { key, operator: 'NotIn', values: [value] },
  ];
  return {
    id: 'webhook-deadlock',
    severity: 'error',
    object,
    path: `${path}.objectSelector`,
    workload: workload.label,
    cause: `Webhook ${webhook.name} fails closed and must admit the pods that serve webhooks`,
    advice: "Exempt the webhook's own pods or namespace, or set failurePolicy to Ignore",
    edits: key
      ? [{ object, path: `${path}.objectSelector.matchExpressions`, value: expressions }]
      : undefined,
  } satisfies Partial<Observation>;
}
