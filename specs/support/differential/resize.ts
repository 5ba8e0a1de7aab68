// Resizes of every sort of pod, with and without a node and a LimitRange, and the verdict of one server on each.
import { type Api, bodyOf } from '../../../bench/versus/api.ts';
import { untilAccepted } from '../../../bench/versus/side.ts';

const SMALL = { cpu: '100m', memory: '64Mi' };
const LARGE = { cpu: '200m', memory: '128Mi' };
const BURSTABLE = { requests: SMALL, limits: LARGE };
const LIMITS = { type: 'Container', default: LARGE, defaultRequest: SMALL, max: { cpu: '1' } };
const RESTART = { resourceName: 'cpu', restartPolicy: 'RestartContainer' };

const container = (name: string, resources: object = BURSTABLE) => ({ name, image: 'app', resources });
const specWith = (resources: object) => ({
  containers: [container('a', resources), container('b', resources)],
  initContainers: [
    container('init', resources),
    { ...container('side', resources), restartPolicy: 'Always' },
  ],
});

const PODS = {
  burstable: specWith(BURSTABLE),
  guaranteed: specWith({ limits: LARGE }),
  unlimited: specWith({ requests: SMALL }),
  'best-effort': specWith({}),
  never: { ...specWith(BURSTABLE), restartPolicy: 'Never' },
  single: { containers: [container('a', { requests: SMALL })] },
  restarting: { containers: [{ ...container('a'), resizePolicy: [RESTART] }] },
  'pod-level': { ...specWith(BURSTABLE), resources: { limits: { cpu: '2', memory: '1Gi' } } },
};

const first = (fields: object) => ({ spec: { containers: [{ name: 'a', ...fields }] } });
const init = (name: string, fields: object) => ({ spec: { initContainers: [{ name, ...fields }] } });
const MORE = { resources: { requests: { cpu: '150m' } } };

/** Strategic merge patches, and JSON patches as lists. */
const PATCHES = {
  'raise a request': first(MORE),
  'raise both': first({ resources: { requests: { cpu: '300m' }, limits: { cpu: '300m' } } }),
  'lower the memory limit': first({ resources: { limits: { memory: '100Mi' } } }),
  'exceed the limit': first({ resources: { requests: { cpu: '500m' } } }),
  'exceed the maximum': first({ resources: { limits: { cpu: '1500m' } } }),
  'remove a request': first({ resources: { requests: { cpu: null } } }),
  'remove a limit': first({ resources: { limits: { memory: null } } }),
  'remove all': first({ resources: null }),
  'add storage': first({ resources: { requests: { 'ephemeral-storage': '1Mi' } } }),
  'change the image too': first({ ...MORE, image: 'other' }),
  'resize an init container': init('init', MORE),
  'resize a sidecar': init('side', MORE),
  "remove a sidecar's limit": init('side', { resources: { limits: { cpu: null } } }),
  'set a policy': first({ resizePolicy: [RESTART] }),
  'set a policy and resize': first({ ...MORE, resizePolicy: [RESTART] }),
  'remove the policy': first({ resizePolicy: null }),
  'repeat a policy': first({ resizePolicy: [RESTART, RESTART] }),
  'set half a policy': first({ resizePolicy: [{ resourceName: 'cpu' }] }),
  'set an unknown policy': first({ resizePolicy: [{ ...RESTART, resourceName: 'disk' }] }),
  "set an init container's policy": init('init', { resizePolicy: [RESTART] }),
  "set an init container's default policy": init('init', {
    resizePolicy: [{ ...RESTART, restartPolicy: 'NotRequired' }],
  }),
  "set a sidecar's policy": init('side', { resizePolicy: [RESTART] }),
  'add a container': { spec: { containers: [container('c')] } },
  rename: [{ op: 'replace', path: '/spec/containers/0/name', value: 'c' }],
  reorder: [{ op: 'move', from: '/spec/containers/0', path: '/spec/containers/1' }],
};

/**
 * The status code of each request, and the resources and annotations that an accepted one results in. A warning that
 * Kubernetes would reject the request counts as 422.
 */
export async function resizeTranscript(api: Api): Promise<Record<string, unknown>> {
  const verdicts: Record<string, unknown> = {};
  const root = '/api/v1/namespaces/resize';
  await api.send('POST', '/api/v1/namespaces', { metadata: { name: 'resize' } });
  await api.send('POST', `${root}/serviceaccounts`, { metadata: { name: 'app' } });
  const create = (name: string, spec: object, query = '') =>
    api.send('POST', `${root}/pods${query}`, {
      metadata: { name },
      spec: { ...spec, serviceAccountName: 'app' },
    });
  const names: string[] = [];
  for (const [name, spec] of Object.entries(PODS)) {
    await create(`${name}-pending`, spec);
    await create(`${name}-bound`, { ...spec, nodeName: 'absent' });
    names.push(`${name}-pending`, `${name}-bound`);
  }
  const resizeAll = async (round: string) => {
    for (const name of names) {
      for (const [title, patch] of Object.entries(PATCHES)) {
        // Troupe matches the containers of a pending pod by name.
        if (title === 'reorder' && name.endsWith('-pending')) continue;
        verdicts[`${name}, ${round}: ${title}`] = await verdictOn(api, `${root}/pods/${name}`, patch);
      }
    }
  };
  await resizeAll('no LimitRange');
  await api.send('POST', `${root}/limitranges`, { metadata: { name: 'limits' }, spec: { limits: [LIMITS] } });
  await untilAccepted(async () => {
    const pod = JSON.parse(String(await create('probe', PODS['best-effort'], '?dryRun=All')));
    if (!pod.spec.containers[0].resources?.limits) throw new Error('the LimitRange is not in effect');
  });
  await resizeAll('LimitRange');
  return verdicts;
}

async function verdictOn(api: Api, pod: string, patch: object): Promise<object> {
  const type = Array.isArray(patch) ? 'json-patch+json' : 'strategic-merge-patch+json';
  const response = await api.exchange('PATCH', `${pod}/resize?dryRun=All`, type, patch);
  const { metadata, spec } = JSON.parse(String(await bodyOf(response)));
  if (!spec) return { code: response.statusCode };
  if (response.headers.warning?.includes('Kubernetes would reject')) return { code: 422 };
  const containers = [...spec.containers, ...(spec.initContainers ?? [])].map(
    ({ image, resources, resizePolicy }) => ({
      image,
      resizePolicy,
      requests: { ...resources?.requests },
      limits: { ...resources?.limits },
    }),
  );
  return { code: response.statusCode, annotations: metadata.annotations, containers };
}
