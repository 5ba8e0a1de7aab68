// `troupe credential create` without `--kind` or `--watches`: issues a pod's NATS identity to a program
// outside the cluster.
import { resolve } from 'node:path';
import { writePrivate } from '../../daemon/nats-server/index.ts';
import { publicConnection } from '../../daemon/signing/application-signing.ts';
import { UserCredentials } from '../../daemon/signing/user-credentials.ts';
import { applicationInbox, grantSizeProblem } from '../../messaging/application-account.ts';
import {
  type GrantPart,
  grantFrom,
  grantProblems,
  isEmptyGrant,
  type NatsGrant,
} from '../../schemas/access/nats-grant.ts';
import { timestamp } from '../../schemas/time.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';
import { flagName } from '../up/remembered-flags.ts';
import { parseTtl, prepareDirectory } from './create.ts';
import type { ServiceFlags } from './create-service.ts';
import { warnOfLoopback } from './loopback.ts';

const FLAGS = {
  publish: 'publish',
  subscribe: 'subscribe',
  streams: 'stream',
  buckets: 'bucket',
  readOnlyBuckets: 'readOnlyBucket',
  services: 'service',
  objectStores: 'objectStore',
  readOnlyObjectStores: 'readOnlyObjectStore',
  advisories: 'advisories',
} as const satisfies Record<GrantPart, keyof ServiceFlags>;
const NEED_KIND = ['owns', 'sends', 'allNamespaces', 'printPermissions'] as const;

const usageError = (text: string) => new UsageError(text, 'credential');

export async function createApplicationCredential(
  session: Session,
  directory: string,
  name: string,
  flags: ServiceFlags,
): Promise<void> {
  const grant = parseGrant(session, flags);
  const ttlMs = parseTtl(flags.ttl, 'credential');
  const { nats } = flags;
  if (nats === undefined) throw usageError('create needs --nats <directory>');
  prepareDirectory(nats, '--nats', 'credential');
  await asAdministrator(session, directory, 'troupe credential', async (connected) => {
    const problem = grantSizeProblem(grant, connected.context.cluster);
    if (problem) throw usageError(problem);
    const request = { username: `service/${name}`, groups: [], ttlMs, grant, isNats: true };
    const { credential, secret } = await new UserCredentials(connected).issue(request);
    const { id, username, expiresAt } = credential;
    const { servers, ca, tlsFirst } = publicConnection(connected.context);
    const write = (file: string, text: string) => {
      writePrivate(resolve(nats, file), text);
      return resolve(nats, file);
    };
    const context = {
      url: servers.join(','),
      creds: write('user.creds', secret),
      ca: ca && write('ca.pem', ca),
      inbox_prefix: applicationInbox(id),
      tls_first: tlsFirst,
    };
    session.warn(`credential "${id}" issued to "${username}", valid until ${timestamp(expiresAt)}`);
    warnOfLoopback(session, { nats: context.url });
    session.print(write('context.json', `${JSON.stringify(context, null, 2)}\n`));
  });
}

function parseGrant(session: Session, flags: ServiceFlags): NatsGrant {
  const stray = NEED_KIND.find((flag) => flags[flag] !== undefined);
  if (stray) throw usageError(`${flagName(stray)} needs --kind, such as --kind orders.example.dev`);
  const grant = grantFrom((part) => flags[FLAGS[part]] ?? [], session.namespace);
  if (isEmptyGrant(grant))
    throw usageError(
      `create needs --kind, --watches, or one of ${Object.values(FLAGS).map(flagName).join(', ')}`,
    );
  const [invalid] = grantProblems(grant);
  if (!invalid) return grant;
  throw usageError(
    `invalid ${flagName(FLAGS[invalid.part])} ${JSON.stringify(invalid.value)}: ${invalid.rule}`,
  );
}
