// Sends a limited user's request to the subject of a Service, if RBAC lets the user proxy to that Service.
import { fromToken } from '../../messaging/identity.ts';
import type { Message } from '../../messaging/ports.ts';
import type { Host } from '../resources/index.ts';
import { authorize } from './authorizer.ts';
import { ensureDefaultRoles } from './bootstrap.ts';
import { userOfCredential } from './credentials.ts';

/** Longer than a Service may take to start a pod and reply, so that the user gets the Service's own error. */
const TIMEOUT_MS = 65_000;

export function isServiceSubject(subject: string | undefined): subject is string {
  const [, , family, , name] = subject?.split('.') ?? [];
  return family === 'svc' && name !== undefined;
}

/** Errors: `UNAUTHORIZED`, `FORBIDDEN`. */
export async function authorizeServiceRequest(
  host: Host,
  credential: string,
  subject: string,
): Promise<void> {
  const [namespace, name] = subject.split('.').slice(3, 5).map(fromToken);
  const user = await userOfCredential(host, credential);
  await ensureDefaultRoles(host);
  await authorize(host, user, {
    verb: 'create',
    resource: 'services',
    subresource: 'proxy',
    namespace,
    name,
  });
}

/** The host sends its own request, because a node may not publish to a user's inbox. */
export async function relayServiceRequest({ world }: Host, subject: string, message: Message): Promise<void> {
  const { data, headers } = message;
  const reply = await world.bus.request(subject, data, { headers, timeoutMs: TIMEOUT_MS });
  message.respond(reply.data, reply.headers);
}
