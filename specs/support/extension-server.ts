// A real HTTPS server on loopback for webhooks and extension APIs, and the objects that point to it.
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { createServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { newAuthority, newServerCertificate } from '../../daemon/nats-server/certificate.ts';

const HOUR_MS = 3_600_000;

export type ExtensionServer = Awaited<ReturnType<typeof startExtensionServer>>;

export async function startExtensionServer(clientAuthority?: string, host = '127.0.0.1') {
  const authority = await newAuthority('extension', Date.now(), HOUR_MS);
  const { certificate, key } = await newServerCertificate(
    authority,
    ['127.0.0.1', 'hook.default.svc'],
    Date.now(),
    HOUR_MS,
  );
  const routes = new Map<string, (body: any, request: IncomingMessage) => unknown>();
  const tls = { cert: certificate, key, ca: clientAuthority, requestCert: true, rejectUnauthorized: false };
  const server = createServer(tls, async (request, response) => {
    const route = routes.get(request.url!.split('?')[0]!);
    const body = await text(request).catch(() => undefined);
    if (body === undefined) return;
    const value = await route?.(JSON.parse(body || 'null'), request);
    response.writeHead(route ? 200 : 404, { 'content-type': 'application/json' });
    response.end(typeof value === 'string' ? value : JSON.stringify(value));
  });
  await once(server.listen(0, host), 'listening');
  const { port } = server.address() as AddressInfo;
  const caBundle = Buffer.from(authority.certificate).toString('base64');
  /** Serves a route at a new path, and returns its `clientConfig`. */
  const serve = (route: (body: any) => unknown) => {
    const path = `/${routes.size}`;
    routes.set(path, route);
    return { url: `https://127.0.0.1:${port}${path}`, caBundle };
  };
  return {
    server,
    port,
    caBundle,
    certificate,
    routes,
    serve,
    /** `respond` maps the `request` of a review to its `response`. */
    review: (respond: (request: any) => object | Promise<object>) =>
      serve(async ({ request, ...type }) => ({
        ...type,
        response: { uid: request.uid, ...(await respond(request)) },
      })),
    close: () => server.close().closeAllConnections(),
  };
}

export const rulesFor = (...resources: string[]) => [
  { apiGroups: ['*'], apiVersions: ['*'], operations: ['*'], resources },
];

export function webhookConfiguration(type: 'Mutating' | 'Validating', ...hooks: object[]) {
  return {
    apiVersion: 'admissionregistration.k8s.io/v1',
    kind: `${type}WebhookConfiguration`,
    metadata: { name: 'spec' },
    webhooks: hooks.map((hook, index) => ({
      name: `h${index}.example.dev`,
      admissionReviewVersions: ['v1'],
      sideEffects: 'None',
      rules: rulesFor('leases'),
      ...hook,
    })),
  };
}

export function jsonPatchAdd(path: string, value: unknown) {
  return { allowed: true, patchType: 'JSONPatch', patch: btoa(JSON.stringify([{ op: 'add', path, value }])) };
}

export const SHOP = '/apis/shop.example.dev/v1';
export const SHOP_RESOURCES = {
  kind: 'APIResourceList',
  resources: [
    {
      name: 'carts',
      singularName: 'cart',
      kind: 'Cart',
      namespaced: false,
      verbs: ['get', 'list', 'create'],
    },
  ],
};

export function apiService(caBundle: string, group = 'shop.example.dev', version = 'v1') {
  const service = { namespace: 'default', name: 'hook' };
  return {
    apiVersion: 'apiregistration.k8s.io/v1',
    kind: 'APIService',
    metadata: { name: `${version}.${group}` },
    spec: { group, version, service, caBundle, groupPriorityMinimum: 100, versionPriority: 100 },
  };
}
