// An operator on @kubernetes/client-node that knows nothing of Troupe. It keeps one Deployment for each Widget of
// examples/widget-crd.yaml, reports its ready replicas, and holds a finalizer.
import * as k8s from '@kubernetes/client-node';

export const WIDGETS = { group: 'example.dev', version: 'v1', plural: 'widgets', namespace: 'default' };
export const MERGE = k8s.setHeaderOptions('Content-Type', k8s.PatchStrategy.MergePatch);
const STRATEGIC = k8s.setHeaderOptions('Content-Type', k8s.PatchStrategy.StrategicMergePatch);
const { namespace } = WIDGETS;

function deploymentOf({ apiVersion, kind, metadata: { name, uid }, spec }) {
  const labels = { widget: name };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image: spec.colour }] } };
  const owner = { apiVersion, kind, name, uid, controller: true, blockOwnerDeletion: true };
  return {
    metadata: { name, ownerReferences: [owner] },
    spec: { replicas: spec.count, selector: { matchLabels: labels }, template },
  };
}

export async function startOperator(config) {
  const custom = config.makeApiClient(k8s.CustomObjectsApi);
  const apps = config.makeApiClient(k8s.AppsV1Api);
  const widgets = k8s.makeInformer(config, '/apis/example.dev/v1/namespaces/default/widgets', () =>
    custom.listNamespacedCustomObject(WIDGETS),
  );
  const deployments = k8s.makeInformer(config, '/apis/apps/v1/namespaces/default/deployments', () =>
    apps.listNamespacedDeployment({ namespace }),
  );
  const finalized = new Set();
  const errors = [];

  async function reconcile(name) {
    const widget = widgets.get(name, namespace);
    if (!widget) return;
    const target = { ...WIDGETS, name };
    const setFinalizers = (finalizers) =>
      custom.replaceNamespacedCustomObject({
        ...target,
        body: { ...widget, metadata: { ...widget.metadata, finalizers } },
      });
    if (widget.metadata.deletionTimestamp) {
      finalized.add(name);
      return setFinalizers(widget.metadata.finalizers?.filter((one) => one !== 'example.dev/cleanup'));
    }
    if (!widget.metadata.finalizers) return setFinalizers(['example.dev/cleanup']);
    const deployment = deployments.get(name, namespace);
    const body = deploymentOf(widget);
    if (!deployment) return apps.createNamespacedDeployment({ namespace, body });
    if (deployment.spec.replicas !== widget.spec.count)
      return apps.patchNamespacedDeployment({ namespace, name, body }, STRATEGIC);
    const value = { count: deployment.status?.readyReplicas ?? 0 };
    return custom.patchNamespacedCustomObjectStatus({
      ...target,
      body: [{ op: 'add', path: '/status', value }],
    });
  }

  // 404 and 409 mean that a cache is stale, and the event that updates it reconciles again.
  const onError = (error) => [404, 409].includes(error.code) || errors.push(error);
  let queue = Promise.resolve();
  for (const informer of [widgets, deployments]) {
    informer.on('change', ({ metadata }) => {
      queue = queue.then(() => reconcile(metadata.name)).catch(onError);
    });
    informer.on('error', (error) => error.name === 'AbortError' || errors.push(error));
    await informer.start();
  }
  const stop = () => Promise.all([widgets.stop(), deployments.stop(), queue]);
  return { finalized, errors, stop };
}
