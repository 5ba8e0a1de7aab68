// The handshakes of watches over a WebSocket. kube-apiserver runs without nodes, so it cannot answer those of pods.
import { WebSocket } from 'ws';
import type { Api, Endpoint } from '../../../bench/versus/api.ts';
import { until } from '../real-cluster.ts';

const NAMESPACE = '/api/v1/namespaces/sockets';
const WATCH = `${NAMESPACE}/configmaps?watch=true&fieldSelector=metadata.name=a`;
const RBAC = '/apis/rbac.authorization.k8s.io/v1/namespaces/sockets';

interface Handshake {
  readonly path?: string;
  readonly protocols?: readonly string[];
  readonly headers?: Readonly<Record<string, string>>;
  readonly hasCertificate?: boolean;
}

/** The status code, and after 101 the subprotocol and the first message. */
function open({ port, ca, cert, key }: Endpoint, handshake: Handshake): Promise<string> {
  const { path = WATCH, protocols = [], headers, hasCertificate } = handshake;
  const origin = `https://127.0.0.1:${port}`;
  const options = { ca, ...(hasCertificate && { cert, key }), headers: { origin, ...headers } };
  const socket = new WebSocket(`wss://127.0.0.1:${port}${path}`, [...protocols], options);
  return new Promise<string>((resolve) => {
    socket.on('error', ({ message }) => resolve(message));
    socket.on('unexpected-response', (_, { statusCode }) => resolve(String(statusCode)));
    socket.on('close', (code) => resolve(`closed with ${code}`));
    socket.once('message', (data, isBinary) => {
      const { type, object } = JSON.parse(String(data));
      resolve(`101 [${socket.protocol}] ${isBinary ? 'binary' : 'text'} ${type} ${object.kind}`);
    });
  }).finally(() => socket.terminate());
}

export async function handshakeTranscript(api: Api, endpoint: Endpoint): Promise<Record<string, string>> {
  const metadata = { name: 'a' };
  await api.send('POST', '/api/v1/namespaces', { metadata: { name: 'sockets' } });
  for (const plural of ['configmaps', 'serviceaccounts'])
    await api.send('POST', `${NAMESPACE}/${plural}`, { metadata });
  const rules = [{ apiGroups: [''], resources: ['configmaps'], verbs: ['watch'] }];
  await api.send('POST', `${RBAC}/roles`, { metadata, rules });
  const subjects = [{ kind: 'ServiceAccount', name: 'a' }];
  await api.send('POST', `${RBAC}/rolebindings`, {
    metadata,
    roleRef: { kind: 'Role', name: 'a' },
    subjects,
  });
  const { token } = JSON.parse(
    String(await api.send('POST', `${NAMESPACE}/serviceaccounts/a/token`, { spec: {} })),
  ).status;
  const headers = { authorization: `Bearer ${token}` };
  await until(
    'the token may watch',
    async () => (await open(endpoint, { headers })).startsWith('101') || undefined,
  );

  const offer = (text: string) =>
    `base64url.bearer.authorization.k8s.io.${Buffer.from(text).toString('base64url')}`;
  const protocols = [offer(token), 'base64.binary.k8s.io'];
  const foreign = { origin: 'https://dashboard.example' };
  const handshakes: Record<string, Handshake> = {
    certificate: { hasCertificate: true },
    'certificate, other origin': { hasCertificate: true, headers: foreign },
    'certificate and wrong token': { hasCertificate: true, protocols: [offer('wrong'), 'a'] },
    header: { headers },
    'header, other origin': { headers: { ...headers, ...foreign } },
    'header, one subprotocol': { headers, protocols: ['a'] },
    'header, two subprotocols': { headers, protocols: ['a', 'b'] },
    subprotocol: { protocols },
    'subprotocol, last': { protocols: protocols.toReversed() },
    'subprotocol, other origin': { protocols, headers: foreign },
    'subprotocol, alone': { protocols: [offer(token)] },
    'subprotocol, two tokens': { protocols: [...protocols, offer('other')] },
    'subprotocol, wrong token': { protocols: [offer('wrong'), 'a'] },
    'watch=True': { headers, path: WATCH.replace('true', 'True') },
    'watch=False': { headers, path: WATCH.replace('true', 'False') },
    'watch path': { headers, path: '/api/v1/watch/namespaces/sockets/configmaps/a' },
    table: { headers: { ...headers, accept: 'application/json;as=Table;v=v1;g=meta.k8s.io' } },
    list: { hasCertificate: true, path: `${NAMESPACE}/configmaps` },
    'forbidden kind': { headers, path: `${NAMESPACE}/secrets?watch=true` },
    'unknown kind': { hasCertificate: true, path: `${NAMESPACE}/nothing?watch=true` },
    'invalid selector': {
      hasCertificate: true,
      path: `${NAMESPACE}/configmaps?watch=true&fieldSelector=a=b`,
    },
  };
  const lines: Record<string, string> = {};
  for (const [title, handshake] of Object.entries(handshakes)) lines[title] = await open(endpoint, handshake);
  return lines;
}
