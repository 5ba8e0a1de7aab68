// `troupe credential create`: issues the credential of a service that hosts or watches kinds.
import type { Command } from 'commander';
import type { ServiceGrant } from '../../actors/access/service-grant.ts';
import { UserCredentials } from '../../daemon/signing/user-credentials.ts';
import { servicePermissions } from '../../messaging/permissions.ts';
import { PREFIX } from '../../messaging/subjects.ts';
import { userInbox } from '../../messaging/user-subjects.ts';
import { brokenKindRule, grantedName, type KindAccess } from '../../schemas/access/actor-grant.ts';
import { storagePlural } from '../../schemas/custom/custom-kind.ts';
import { timestamp } from '../../schemas/time.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';
import { flagName } from '../up/remembered-flags.ts';
import { parseTtl, prepareDirectory, writeNatsFiles } from './create.ts';

export interface ServiceFlags {
  readonly kind?: readonly string[];
  readonly owns?: readonly string[];
  readonly watches?: readonly string[];
  readonly sends?: readonly string[];
  readonly publish?: readonly string[];
  readonly stream?: readonly string[];
  readonly subscribe?: readonly string[];
  readonly bucket?: readonly string[];
  readonly readOnlyBucket?: readonly string[];
  readonly objectStore?: readonly string[];
  readonly readOnlyObjectStore?: readonly string[];
  readonly advisories?: readonly string[];
  readonly service?: readonly string[];
  readonly allNamespaces?: boolean;
  readonly ttl?: string;
  readonly nats?: string;
  readonly printPermissions?: boolean;
}

/** The first token is literal, so that the pattern cannot match the subjects of NATS, of Troupe or of replies. */
const SUBJECT = /^[^\s.*>]+(\.([^\s.*>]+|\*))*(\.>)?$/;
const RESERVED_SUBJECT = new RegExp(`^(\\$|_INBOX|_R_|_GR_|${PREFIX}(\\.|$))`);
const WITHOUT_KIND = [
  'subscribe',
  'bucket',
  'readOnlyBucket',
  'objectStore',
  'readOnlyObjectStore',
  'advisories',
  'service',
] as const;

const usageError = (text: string) => new UsageError(text, 'credential');

export function declareServiceFlags(on: Command): Command {
  const add = (text: string, before: string[] = []) => [...before, ...text.split(',')];
  return on
    .option('--kind <names>', 'create: kinds that the service hosts, such as orders.example.dev', add)
    .option('--owns <kinds>', 'create: kinds of the children that its actors write, such as pods', add)
    .option('--watches <kinds>', 'create: kinds whose objects and facts it reads', add)
    .option('--sends <kinds>', 'create: kinds of other services that its actors send events to', add)
    .option('--publish <subjects>', 'create: subjects that it publishes to; wildcards are allowed', add)
    .option('--stream <names>', 'create: streams that it consumes; without --kind, also STREAM/CONSUMER', add)
    .option('--subscribe <subjects>', 'create without --kind: subjects that it subscribes to', add)
    .option('--bucket <names>', 'create without --kind: key-value buckets that it reads and writes', add)
    .option('--read-only-bucket <names>', 'create without --kind: key-value buckets that it only reads', add)
    .option('--object-store <names>', 'create without --kind: object stores that it reads and writes', add)
    .option(
      '--read-only-object-store <names>',
      'create without --kind: object stores that it only reads',
      add,
    )
    .option(
      '--advisories <names>',
      'create without --kind: STREAM or STREAM/CONSUMER whose advisories it gets',
      add,
    )
    .option('--service <names>', 'create without --kind: Services whose subjects it sends requests to', add)
    .option(
      '-A, --all-namespaces',
      'create: allow all namespaces and cluster-scoped kinds, in place of --namespace',
    )
    .option('--ttl <duration>', 'create: lifetime of the credential (default 720h)')
    .option('--nats <directory>', 'create: write the NATS credentials and a context file there')
    .option(
      '--print-permissions',
      'create: print the permissions for a user of your own NATS servers instead',
    );
}

export async function createServiceCredential(
  session: Session,
  directory: string,
  name: string,
  flags: ServiceFlags,
): Promise<void> {
  const service = parseGrant(session, flags);
  const ttlMs = parseTtl(flags.ttl, 'credential');
  const { nats, printPermissions = false } = flags;
  if ((nats !== undefined) === printPermissions)
    throw usageError('create needs either --nats <directory> or --print-permissions');
  if (nats !== undefined) prepareDirectory(nats, '--nats', 'credential');
  await asAdministrator(session, directory, 'troupe credential', async (connected) => {
    const request = { username: `service/${name}`, groups: [], ttlMs, service, isNats: nats !== undefined };
    const { credential, secret } = await new UserCredentials(connected).issue(request);
    const { id, username, expiresAt } = credential;
    const scope = service.namespace ? `the namespace "${service.namespace}"` : 'all namespaces';
    session.warn(
      `credential "${id}" issued to "${username}" for ${scope}, valid until ${timestamp(expiresAt)}`,
    );
    if (nats !== undefined)
      return session.print(await writeNatsFiles(session, nats, connected.context, secret));
    session.warn(
      `Give a NATS user only these permissions, and connect with the inbox prefix ${userInbox(id)}`,
    );
    const permissions = servicePermissions(connected.context.cluster, id, service.kinds.map(storagePlural));
    session.printJson(permissions);
  });
}

function parseGrant(session: Session, flags: ServiceFlags): ServiceGrant {
  const { kind = [], owns = [], watches = [], sends = [], publish = [], stream = [], allNamespaces } = flags;
  const stray = WITHOUT_KIND.find((flag) => flags[flag]);
  // Hosts publish and consume only for actors.
  const unusable = stray ?? (['publish', 'stream'] as const).find((flag) => flags[flag] && !flags.kind);
  const owner = flags.kind ? '--kind' : '--watches';
  if (unusable)
    throw usageError(
      `${flagName(unusable)} cannot be used with ${owner}: create a second credential without it`,
    );
  if (flags.owns && !flags.kind) throw usageError('--owns needs --kind, such as --kind orders.example.dev');
  if (allNamespaces && session.globals.namespace)
    throw usageError('--all-namespaces and --namespace cannot be used together');
  for (const subject of publish) {
    if (SUBJECT.test(subject) && !RESERVED_SUBJECT.test(subject)) continue;
    const rule = `must be a subject that starts with neither a wildcard, "$", "_INBOX" nor "${PREFIX}."`;
    throw usageError(`invalid --publish ${JSON.stringify(subject)}: ${rule}`);
  }
  for (const name of stream) {
    if (/^[^\s.*>/\\]+$/.test(name) && !name.startsWith(`KV_${PREFIX}_`)) continue;
    throw usageError(
      `invalid --stream ${JSON.stringify(name)}: must name a stream other than Troupe's buckets`,
    );
  }
  return {
    kinds: kind.map(kindName('kinds', '--kind')),
    owns: owns.map(kindName('owns', '--owns')),
    watches: watches.map(kindName('watches', '--watches')),
    sends: sends.map(kindName('sends', '--sends')),
    publish,
    streams: stream,
    namespace: allNamespaces ? undefined : session.namespace,
  };
}

function kindName(access: KindAccess, flag: string): (name: string) => string {
  return (name) => {
    const rule = brokenKindRule(access, name);
    if (rule) throw usageError(`invalid ${flag} ${JSON.stringify(name)}: ${rule}`);
    return grantedName(access, name);
  };
}
