// `troupe token`: manages the tokens with which other computers join the cluster. Works on any computer that has
// administrator credentials. A token's secret is shown only once.

import type { Command } from 'commander';
import type { JoinRole, Token } from '../../actors/cluster/joining/token.ts';
import { existingObjects } from '../../actors/cluster/same-store.ts';
import type { ConnectedWorld } from '../../daemon/connect.ts';
import { DEFAULT_CLUSTER, defaultStateDirectory } from '../../daemon/context.ts';
import { createToken, deleteToken, listTokens } from '../../daemon/join/tokens.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { timestamp } from '../../schemas/time.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { asAdministrator, locationFlags } from '../join/administrator.ts';
import { parseOutputFormat } from '../print/output.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';

interface TokenFlags {
  readonly directory?: string;
  readonly role?: string;
  readonly ttl?: string;
  readonly uses?: string;
  readonly credentialTtl?: string;
  readonly signs?: boolean;
  readonly output?: string;
}

export const command: CommandDefinition<TokenFlags> = {
  declare: (on: Command) =>
    on
      .argument('<action>', 'create, list or delete')
      .argument('[id...]', 'delete: token IDs')
      .option('--directory <path>', 'state directory (default for root: /var/lib/troupe/<cluster>)')
      .option('--role <role>', 'create: role of the joining machine, node or host', 'node')
      .option('--ttl <duration>', 'create: token lifetime', '24h')
      .option('--uses <number>', 'create: number of machines that can join', '1')
      .option('--credential-ttl <duration>', 'create: lifetime of each issued credential', '720h')
      .option('--signs', "create: give the joining host the cluster's signing keys")
      .option('-o, --output <format>', 'output format: json'),
  run: async (session, [action, ...ids], flags) => {
    const { io, globals } = session;
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const directory = flags.directory ?? defaultStateDirectory(cluster, io.env);
    if (action !== 'delete' && ids.length > 0)
      throw new UsageError(`unexpected arguments: ${ids.join(' ')}`, 'token');
    switch (action) {
      case 'create':
        return asAdministrator(session, directory, 'troupe token', (world) =>
          create(session, flags, world, directory),
        );
      case 'list':
        return asAdministrator(session, directory, 'troupe token', (world) => list(session, flags, world));
      case 'delete':
        if (ids.length === 0)
          throw new UsageError(
            `the id of a token is needed: troupe token list${locationFlags(session, directory)}`,
            'token',
          );
        return asAdministrator(session, directory, 'troupe token', async (world) => {
          const bucket = await openObjectBucket(world);
          for (const id of ids) {
            await deleteToken(bucket, id);
            session.print(`token "${id}" deleted`);
          }
        });
      default:
        throw new UsageError(`unknown action "${action}": use create, list or delete`, 'token', {
          verb: action,
        });
    }
  },
};

const openObjectBucket = ({ world, context }: ConnectedWorld) => existingObjects(world, context.cluster);

async function create(
  session: Session,
  flags: TokenFlags,
  connected: ConnectedWorld,
  directory: string,
): Promise<void> {
  const now = session.clock.now();
  const role = parseRole(flags.role ?? 'node');
  const expiresAt = now + parseDurationFlag('ttl', flags.ttl ?? '24h');
  const credentialMs = parseDurationFlag('credential-ttl', flags.credentialTtl ?? '720h');
  const uses = Number(flags.uses ?? '1');
  if (!Number.isInteger(uses) || uses < 1)
    throw new UsageError(`invalid --uses "${flags.uses}": use a number`, 'token');
  const format = parseOutputFormat(flags.output, ['json']);
  if (flags.signs && role !== 'host') throw new UsageError('--signs needs --role host', 'token');
  const { context, world } = connected;
  const spec = { role, expiresAt, uses, credentialMs, ...(flags.signs && { signs: true }) };
  const { id, text } = await createToken({ ...world, context }, spec);
  if (context.ca === undefined) {
    const location = directoryFlag(directory, session.io.env);
    const fix = `run "troupe up --detach --listen ADDRESS${location}"`;
    session.warn(`WARNING: the cluster is reachable only from this machine. To expose it, ${fix}`);
  }
  if (format === 'json') {
    session.printJson({ id, role, uses, expires: timestamp(expiresAt), token: text });
    return;
  }
  session.print(text);
  if (session.io.stderr.isTty) session.warn(`On the joining machine, run: troupe ${role} join --token -`);
}

async function list(session: Session, flags: TokenFlags, connected: ConnectedWorld): Promise<void> {
  const format = parseOutputFormat(flags.output, ['json']);
  const tokens = await listTokens(await openObjectBucket(connected));
  if (format === 'json') {
    const shown = tokens.map(({ id, role, uses, used, expiresAt, createdAt }) => {
      return { id, role, uses, used, created: createdAt, expires: timestamp(expiresAt) };
    });
    session.printJson(shown);
    return;
  }
  if (tokens.length === 0) return session.warn('No tokens found.');
  const now = session.clock.now();
  const rows = tokens.map((token) => [
    token.id,
    token.role,
    `${token.used}/${token.uses}`,
    expiryText(token, now),
  ]);
  for (const [id, role, used, left] of [['ID', 'ROLE', 'USED', 'EXPIRES'], ...rows]) {
    session.print(`${id!.padEnd(19)}${role!.padEnd(7)}${used!.padEnd(8)}${left}`);
  }
}

function expiryText({ expiresAt }: Token, now: number): string {
  return expiresAt <= now ? 'expired' : `in ${humanDuration(expiresAt - now)}`;
}

function parseRole(text: string): JoinRole {
  if (text === 'node' || text === 'host') return text;
  throw new UsageError(`invalid --role "${text}": use node or host`, 'token');
}

function parseDurationFlag(flag: string, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined && ms > 0) return ms;
  throw new UsageError(`invalid --${flag} "${text}": use a duration such as 30m or 24h`, 'token');
}
