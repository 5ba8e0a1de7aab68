// The spellings of query parameters. Each request has an outcome that shows how the server has read its parameter.
import { type Api, bodyOf } from '../../../bench/versus/api.ts';

const NAMESPACE = '/api/v1/namespaces/parameters';
const MAPS = `${NAMESPACE}/configmaps`;
const BOOLEANS = [
  'true',
  'True',
  'TRUE',
  '1',
  'false',
  'False',
  'FALSE',
  '0',
  '',
  'no',
  'f',
  '00',
  '%20false',
];
const INTEGERS = [
  '1',
  '%2B1',
  '01',
  '0',
  '-0',
  '-1',
  '9223372036854775807',
  '1.0',
  '1e0',
  '0x1',
  '+1',
  'None',
];
const DURATIONS = ['', '0', '30s', '1m30s', '.5m', '%2B30s', '30S', '1d', 'soon'];

/** Also without `=`, and repeated with the first two values in both orders. */
function spellings(name: string, values: readonly string[], [one, other]: readonly string[]): string[] {
  const repeated = [`${name}=${one}&${name}=${other}`, `${name}=${other}&${name}=${one}`];
  return [...values.map((value) => `${name}=${value}`), ...repeated];
}
const booleans = (name: string) => [name, ...spellings(name, BOOLEANS, ['true', 'false'])];
const integers = (name: string) => spellings(name, INTEGERS, ['1', 'x']);

const configMap = (name: string, value = '') => ({
  apiVersion: 'v1',
  kind: 'ConfigMap',
  metadata: { name, labels: { name, listed: String(name.length === 1) } },
  data: { value },
});

/** For each request, the status code of an error, or else what the parameter has changed. */
export async function parameterTranscript(api: Api): Promise<Record<string, unknown>> {
  const lines: Record<string, unknown> = {};
  let count = 0;
  const create = async () => {
    const name = `map-${count++}`;
    await api.send('POST', MAPS, configMap(name));
    return name;
  };
  const each = async (
    queries: readonly string[],
    title: string,
    send: (query: string) => ReturnType<Api['exchange']>,
    show: (value: any) => unknown,
  ) => {
    for (const query of queries) {
      const response = await send(query);
      // A watch has its first event in the first chunk.
      let text = '';
      for await (const chunk of response) {
        text += chunk;
        if (/^\{"type".*\n/.test(text)) break;
      }
      const value = JSON.parse(text.startsWith('{"type"') ? text.split('\n')[0]! : text);
      lines[`${title}?${query}`] = response.statusCode < 300 ? show(value) : response.statusCode;
    }
  };
  await api.send('POST', '/api/v1/namespaces', { metadata: { name: 'parameters' } });
  for (const name of ['a', 'b']) await api.send('POST', MAPS, configMap(name));

  const list = (query: string) => api.exchange('GET', `${MAPS}?${query}&labelSelector=listed=true`, 'json');
  const listed = (value: any) => value.type ?? value.items.map((item: any) => item.metadata.name).join();
  await each(
    [
      ...booleans('watch'),
      ...booleans('pretty'),
      ...integers('limit'),
      ...spellings('timeoutSeconds', ['%2B60', '0', '60.0', 'None'], ['60', 'x']).map(
        (one) => `watch=1&${one}`,
      ),
      ...spellings('timeout', DURATIONS, ['30s', 'soon']),
      ...spellings('labelSelector', ['name=a', 'name+in+(b)', 'name%3D%3Da'], ['name=a', 'name=b']),
      ...spellings('fieldSelector', ['', ',', 'metadata.name==a', 'metadata.name'], ['metadata.name=a', 'x']),
      ...spellings('resourceVersion', ['', '0', '00'], ['0', '']),
      'watch=1&timeout=soon',
      'continue=&resourceVersionMatch=',
      'Watch=true&unknown=1',
    ],
    'list',
    list,
    listed,
  );
  const get = (path: string) => (query: string) => api.exchange('GET', `${path}?${query}`, 'json');
  await each(['watch=true', 'limit=x', 'resourceVersion='], 'get', get(`${MAPS}/a`), ({ kind }) => kind);

  const apply = async (query: string) => {
    const name = await create();
    const path = `${MAPS}/${name}?fieldManager=other&${query}`;
    return api.exchange('PATCH', path, 'apply-patch+yaml', configMap(name, 'other'));
  };
  await each(booleans('force'), 'apply', apply, ({ data }) => data);
  await each(
    [
      ...spellings('dryRun', ['All', 'all', 'true', ''], ['All', 'x']),
      ...spellings('fieldValidation', ['', 'Strict', 'Ignore', 'strict', 'true'], ['Strict', 'Ignore']),
      ...spellings('fieldManager', ['a+b', '%C3%A9'], ['a', 'b']),
    ],
    'create',
    (query) =>
      api.exchange('POST', `${MAPS}?${query}&fieldManager=spec`, 'json', {
        ...configMap(`map-${count++}`),
        unknown: 1,
      }),
    ({ metadata }) => metadata.managedFields[0].manager,
  );

  const remove = (body?: object) => async (query: string) =>
    api.exchange('DELETE', `${MAPS}/${await create()}?${query}`, 'json', body);
  const finalizers = ({ metadata }: any) => metadata.finalizers ?? [];
  await each(
    [
      ...booleans('orphanDependents'),
      ...spellings('propagationPolicy', ['Background', 'Foreground', 'orphan'], ['Orphan', 'Background']),
      'uid=other',
      'resourceVersion=1',
    ],
    'delete',
    remove(),
    finalizers,
  );
  const background = remove({ propagationPolicy: 'Background' });
  await each(['orphanDependents=true', 'uid=other'], 'delete with a body', background, finalizers);

  const account = { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'app' } };
  await bodyOf(await api.exchange('POST', `${NAMESPACE}/serviceaccounts`, 'json', account));
  const spec = { nodeName: 'absent', serviceAccountName: 'app', containers: [{ name: 'a', image: 'a' }] };
  const removePod = async (query: string) => {
    const name = `pod-${count++}`;
    await api.send('POST', `${NAMESPACE}/pods`, { metadata: { name, finalizers: ['a.example/b'] }, spec });
    return api.exchange('DELETE', `${NAMESPACE}/pods/${name}?${query}`, 'json');
  };
  await each(
    integers('gracePeriodSeconds').filter((query) => !/\d{10}/.test(query)),
    'delete a pod',
    removePod,
    ({ metadata }) => metadata.deletionGracePeriodSeconds,
  );
  return lines;
}
