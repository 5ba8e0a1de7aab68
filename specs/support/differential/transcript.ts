// Sends generated requests to one server, and records its responses without the values that each server chooses.
import { type Api, bodyOf } from '../../../bench/versus/api.ts';
import { untilAccepted } from '../../../bench/versus/side.ts';
import { WIDGET_DEFINITION } from './manifests.ts';
import { CURRENT_UID, CURRENT_VERSION, type Sequence } from './requests.ts';

export interface Outcome {
  readonly code: number;
  readonly body: any;
  readonly warnings: readonly string[];
  /** The object after the request. */
  readonly stored?: any;
}

const CHOSEN = ['uid', 'resourceVersion', 'creationTimestamp', 'deletionTimestamp', 'time'];
const UUID = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;
const SERVICE_ADDRESS = /\b10\.\d+\.\d+\.\d+\b/g;

/** Creates what the samples need. */
export async function prepare(api: Api, namespace: string): Promise<void> {
  await api.send('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', WIDGET_DEFINITION);
  await api.send('POST', '/api/v1/namespaces', { metadata: { name: namespace } });
  // Troupe creates this ServiceAccount itself. The volume of a token would have a random name.
  const account = {
    apiVersion: 'v1',
    kind: 'ServiceAccount',
    metadata: { name: 'default' },
    automountServiceAccountToken: false,
  };
  const path = `/api/v1/namespaces/${namespace}/serviceaccounts/default?fieldManager=spec`;
  await bodyOf(await api.exchange('PATCH', path, 'apply-patch+yaml', account));
  await untilAccepted(() => api.send('GET', '/apis/example.com/v1/widgets'));
}

function normalize(text: string): any {
  const fixed = text
    .replace(UUID, 'UID')
    .replace(SERVICE_ADDRESS, 'ADDRESS')
    .replace(/(ResourceVersion in record \(|resourceVersion in object meta: )\d+/gi, '$1VERSION');
  return JSON.parse(fixed, (key, value) => {
    if (key === 'managedFields')
      return Object.fromEntries(
        value.map((entry: any) => [
          [entry.manager, entry.operation, entry.subresource].join('/'),
          entry.fieldsV1,
        ]),
      );
    return CHOSEN.includes(key) && typeof value === 'string' ? key : value;
  });
}

export async function record(
  api: Api,
  namespace: string,
  { sample, name, requests }: Sequence,
): Promise<Outcome[]> {
  const collection = `/${sample.apiVersion === 'v1' ? 'api' : 'apis'}/${sample.apiVersion}/namespaces/${namespace}/${sample.plural}`;
  const outcomes: Outcome[] = [];
  let current: string | undefined;
  for (const { method, path, type, body } of requests) {
    const { uid = 'none', resourceVersion = '1' } = current ? JSON.parse(current).metadata : {};
    const filled =
      body &&
      JSON.parse(JSON.stringify(body).replace(CURRENT_UID, uid).replace(CURRENT_VERSION, resourceVersion));
    const response = await api.exchange(method, collection + path, type, filled);
    const warnings = String(response.headers.warning ?? '')
      .split(/(?:^|, )299 - /)
      .slice(1);
    const outcome = { code: response.statusCode!, body: normalize(String(await bodyOf(response))), warnings };
    // In a dry run that creates, Kubernetes echoes the version of the request.
    if (outcome.code === 201 && path.includes('dryRun')) delete outcome.body.metadata.resourceVersion;
    // The garbage collector removes these finalizers at some time, and kube-apiserver runs without one.
    if (/"(orphan|foregroundDeletion)"/.test(JSON.stringify(outcome.body.metadata?.finalizers ?? [])))
      return [...outcomes, outcome];
    if (method !== 'GET') {
      const read = await api.exchange('GET', `${collection}/${name}`, 'json');
      const text = String(await bodyOf(read));
      current = read.statusCode === 200 ? text : undefined;
    }
    outcomes.push({ ...outcome, stored: current && normalize(current) });
  }
  return outcomes;
}
