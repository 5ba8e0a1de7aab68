// Finds the field selectors that kube-apiserver accepts, and records what a server selects with them.
import { type Api, bodyOf } from '../../../bench/versus/api.ts';
import { object, template } from '../../sim/support/apps.ts';
import { type Resource, read, type Schemas } from './resources.ts';

/** Selectors that are not the path of a field, or are deeper than two levels. */
const OTHER_FIELDS = ['name', 'source', 'spec.host', 'spec.pool.name', 'status.successful'];

function fieldsOf(schemas: Schemas, resource: Resource): string[] {
  const namesIn = (schema: any) => Object.entries(schemas.resolve(schema)?.properties ?? {});
  const paths = namesIn(schemas.of(resource)).flatMap(([name, inner]) => [
    name,
    ...namesIn(inner).map(([field]) => `${name}.${field}`),
  ]);
  return [...new Set([...paths, ...OTHER_FIELDS])];
}

export async function accepts(api: Api, url: string): Promise<boolean> {
  const response = await api.exchange('GET', url, 'json');
  await bodyOf(response);
  return response.statusCode === 200;
}

/** A URL for each field of these resources that the server can select by. */
export async function acceptedSelectors(api: Api, schemas: Schemas, resources: readonly Resource[]) {
  const accepted: string[] = [];
  for (const resource of resources) {
    const urls = fieldsOf(schemas, resource).map((field) => `${resource.path}?fieldSelector=${field}=x`);
    const verdicts = await Promise.all(urls.map((url) => accepts(api, url)));
    accepted.push(...urls.filter((_, index) => verdicts[index]));
  }
  return accepted;
}

interface Collection {
  readonly path: string;
  /** The fields of the objects `a` and `b`. */
  readonly objects: readonly [object, object];
  /** The status of `a`. */
  readonly status?: object;
  readonly selectors: readonly string[];
}

const CORE = '/api/v1/namespaces/fields';
const podSpec = { serviceAccountName: 'app', containers: [{ name: 'main', image: 'a' }] };
const { spec: jobSpec } = object('', '', '', { template: template('a', {}, { restartPolicy: 'Never' }) });
const controller = { spec: { replicas: 0, selector: { app: 'a' }, template: template('a') } };
const event = (more: object) => ({ involvedObject: { kind: 'Pod', namespace: 'fields' }, ...more });

const COLLECTIONS: readonly Collection[] = [
  {
    path: '/apis/batch/v1/namespaces/fields/jobs',
    objects: [{ spec: jobSpec }, { spec: jobSpec }],
    status: { succeeded: 1 },
    selectors: ['status.successful=1', 'status.successful=0', 'status.successful!=0', 'status.successful='],
  },
  {
    path: `${CORE}/pods`,
    objects: [{ spec: { ...podSpec, nodeName: 'n', hostNetwork: true } }, { spec: podSpec }],
    status: { phase: 'Running', podIP: '192.0.2.1', podIPs: [{ ip: '192.0.2.1' }] },
    selectors: [
      'spec.host=n',
      'spec.nodeName=',
      'spec.hostNetwork=false',
      'spec.restartPolicy=Always,spec.schedulerName=default-scheduler,spec.serviceAccountName=app',
      'status.phase=Pending',
      'status.podIP=192.0.2.1',
      'status.nominatedNodeName=',
    ],
  },
  {
    path: `${CORE}/replicationcontrollers`,
    objects: [controller, controller],
    selectors: ['status.replicas=0', 'status.replicas!=0'],
  },
  {
    path: `${CORE}/secrets`,
    objects: [{ type: 'example.com/a' }, {}],
    selectors: ['type=Opaque', 'type!=Opaque', 'metadata.namespace=fields,metadata.name!=a'],
  },
  {
    path: `${CORE}/services`,
    objects: [{ spec: { clusterIP: 'None' } }, { spec: { type: 'ExternalName', externalName: 'a.example' } }],
    selectors: ['spec.clusterIP=None', 'spec.clusterIP=', 'spec.type=ClusterIP'],
  },
  {
    path: `${CORE}/events`,
    objects: [event({ source: { component: 'x' }, reason: 'A' }), event({ reportingComponent: 'y' })],
    selectors: ['source=x', 'source=y', 'reportingComponent=', 'reason=A', 'involvedObject.kind=Pod'],
  },
];

/** The names that each selector finds in a list, at the start of a watch, and in a dry run of a deletion. */
export async function selectionTranscript(api: Api): Promise<Record<string, string[]>> {
  const lines: Record<string, string[]> = {};
  const namesOf = (items: any[]) =>
    items.map(({ metadata }) => metadata.name).filter((name) => /^[ab]$/.test(name));
  await api.send('POST', '/api/v1/namespaces', { metadata: { name: 'fields' } });
  await api.send('POST', `${CORE}/serviceaccounts`, { metadata: { name: 'app' } });
  const record = async ({ path, objects: [a, b], status, selectors }: Collection) => {
    await api.send('POST', path, { metadata: { name: 'a' }, ...a });
    await api.send('POST', path, { metadata: { name: 'b' }, ...b });
    if (status) await api.send('PATCH', `${path}/a/status`, { status });
    for (const selector of selectors) {
      const url = `${path}?fieldSelector=${selector}`;
      lines[`list ${url}`] = namesOf((await read(api, url)).items);
      const events = String(await api.send('GET', `${url}&watch=true&timeoutSeconds=1`)).split('\n');
      const added = events.filter((line) => line.startsWith('{"type":"ADDED"'));
      lines[`watch ${url}`] = namesOf(added.map((line) => JSON.parse(line).object)).sort();
      const deleted = JSON.parse(String(await api.send('DELETE', `${url}&dryRun=All`)));
      lines[`delete ${url}`] = namesOf(deleted.items ?? []);
    }
  };
  await Promise.all(COLLECTIONS.map(record));
  return lines;
}
