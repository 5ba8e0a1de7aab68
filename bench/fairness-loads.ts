// The loads of the `fairness` benchmark. Each runs in its own process until it is terminated.
import { Agent, request } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { createSecureContext } from 'node:tls';
import { HEADER } from '../messaging/envelope.ts';
import type { Bus } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import { asUserSubject, userInbox } from '../messaging/user-subjects.ts';
import { CLUSTER } from './testbed.ts';

export interface Access {
  readonly server: string;
  readonly authority: string;
  readonly token: string;
  readonly credentialWithoutRole: string;
}

/** Resolves to the status code: after the whole response, or after the headers of a watch. */
type Send = (path: string, body?: string) => Promise<number>;

interface Load {
  readonly clients: number;
  /** The pause between the requests of one client, unless it got a 429 or its connection failed. */
  readonly pauseMs: number;
  request(send: Send, bus: Bus, access: Access): Promise<number>;
}

const NOISY = '/api/v1/namespaces/noisy';
const RETRY_MS = 1_000;

export function configMap(name: string | undefined, bytes: number) {
  const metadata = name === undefined ? { generateName: 'new-' } : { name };
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata, data: { value: 'x'.repeat(bytes) } };
}

/** Nearly the most that the cost budget of an object allows for this rule. */
const MOST_NAMES = 1_800;
const NAMES = { type: 'array', maxItems: MOST_NAMES, items: { type: 'string', maxLength: 8 } };
const SPEC = {
  type: 'object',
  properties: { known: NAMES, active: NAMES },
  'x-kubernetes-validations': [{ rule: 'self.active.all(x, x in self.known)' }],
};

export const ALLOW_LIST = {
  apiVersion: 'apiextensions.k8s.io/v1',
  kind: 'CustomResourceDefinition',
  metadata: { name: 'allowlists.bench.example' },
  spec: {
    group: 'bench.example',
    scope: 'Namespaced',
    names: { kind: 'AllowList', plural: 'allowlists' },
    versions: [
      {
        name: 'v1',
        served: true,
        storage: true,
        schema: { openAPIV3Schema: { type: 'object', properties: { spec: SPEC } } },
      },
    ],
  },
};

const names = Array.from({ length: MOST_NAMES }, (_, index) => `h${index}`);
const COSTLY = JSON.stringify({
  metadata: { generateName: 'costly-' },
  spec: { known: names, active: names },
});
const LARGE = JSON.stringify(configMap(undefined, 330_000));
const YAML = Buffer.from(`a: [${'1,'.repeat(128_000)}]`);
let inboxes = 0;

export const LOADS: Readonly<Record<string, Load>> = {
  lists: { clients: 64, pauseMs: 0, request: (send) => send(`${NOISY}/configmaps`) },
  watches: { clients: 2_100, pauseMs: 3_600_000, request: (send) => send(`${NOISY}/limitranges?watch=true`) },
  rules: {
    clients: 5,
    pauseMs: 0,
    request: (send) => send('/apis/bench.example/v1/namespaces/noisy/allowlists', COSTLY),
  },
  bodies: {
    clients: 5,
    pauseMs: 100,
    request: (_send, bus, access) => sendWithoutRole(bus, access.credentialWithoutRole),
  },
  gets: { clients: 256, pauseMs: 0, request: (send) => send(`${NOISY}/configmaps/small`) },
  creates: { clients: 100, pauseMs: 3_600_000, request: (send) => send(`${NOISY}/configmaps`, LARGE) },
};

/** Starts the clients, and returns their responses so far, counted by status code. 0 is a failed connection. */
export function startLoad(name: string, access: Access, bus: Bus): Record<number, number> {
  const load = LOADS[name];
  if (!load) throw new Error(`no load is called "${name}"; there are: ${Object.keys(LOADS).join(', ')}`);
  const send = httpsClient(access);
  const codes: Record<number, number> = {};
  const client = async (index: number) => {
    // Connections open at 250 a second.
    await sleep(4 * index);
    for (;;) {
      const code = await load.request(send, bus, access).catch(() => 0);
      codes[code] = (codes[code] ?? 0) + 1;
      await sleep(code === 429 || code === 0 ? RETRY_MS : load.pauseMs);
    }
  };
  for (let index = 0; index < load.clients; index += 1) void client(index);
  return codes;
}

/** Takes its connections in turn, so that none of them is closed as idle. */
export function httpsClient(
  { server, authority, token }: Omit<Access, 'credentialWithoutRole'>,
  maxSockets = Number.POSITIVE_INFINITY,
): Send {
  const secureContext = createSecureContext({ ca: authority });
  const agent = new Agent({ keepAlive: true, scheduling: 'fifo', maxSockets, secureContext });
  const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' };
  return (path, body) =>
    new Promise((resolve, reject) => {
      const outgoing = request(
        server + path,
        { agent, headers, method: body ? 'POST' : 'GET' },
        (response) => {
          const done = () => resolve(response.statusCode!);
          response.on('error', reject).on('end', done).resume();
          if (path.includes('watch=true')) done();
        },
      );
      outgoing.on('error', reject).end(body);
    });
}

/** Uses the subjects of a limited credential, which is all that a host sees of one. */
function sendWithoutRole(bus: Bus, credential: string): Promise<number> {
  const subject = subjectsOf(CLUSTER).api('create', { plural: 'configmaps', namespace: 'noisy', name: 'x' });
  inboxes += 1;
  const inbox = `${userInbox(credential)}.${inboxes}`;
  return new Promise((resolve) => {
    const replies = bus.subscribe(inbox, ({ headers }) => {
      replies.unsubscribe();
      resolve(Number(headers[HEADER.serviceErrorCode] ?? 200));
    });
    bus.publish(asUserSubject(subject, credential), YAML, {}, inbox);
  });
}
