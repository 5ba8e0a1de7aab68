// Checks NATS: the nats-server binary on this computer, and the reachability and durability of the server in the
// context file.

import { type Check, type ComputerProbe, missing, ok, warning } from '../../daemon/checks/check.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { type Context, contextPath, loadContext } from '../../daemon/context.ts';
import { findServer, natsServerVersion } from '../../daemon/nats-server/index.ts';
import { checkCanOpen } from '../../daemon/nats-server/nats-server.ts';
import { privateServerSyncs, readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { isFailoverError } from '../../messaging/nats/failover.ts';
import { supports } from '../../messaging/nats/features.ts';
import { durabilityLine, featuresOf, serverLine } from '../../messaging/nats/index.ts';
import { INSTALL_ADVICE } from '../../messaging/nats-server/install-advice.ts';
import type { Clock, Durability, World } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode, orElse } from '../../schemas/errors.ts';
import { withoutSecrets } from '../errors.ts';
import { accountChecks } from './account-checks.ts';
import { auditChecks, hostAudits } from './audit-check.ts';
import { expiryChecks } from './expiry-checks.ts';
import { ownNodeChecks } from './node-checks.ts';
import { objectChecks } from './object-checks.ts';
import { lostQuorum, quorumChecks } from './quorum-check.ts';
import { retentionChecks } from './retention-checks.ts';
import { streamChecks } from './stream-checks.ts';

const CONNECT_MS = 2_000;
const RECHECK_MS = 500;
const PERMISSION_HINT =
  "this credential lacks permission: run troupe doctor with an administrator's or a host's context";

export interface NatsInput {
  readonly cluster: string;
  /** The state directory in which `up` stores the cluster and its context file. */
  readonly directory: string;
  readonly contextFile?: string;
  /** The servers that flags or the environment select, in place of the context file. */
  readonly explicitContext?: Context;
  /** The flags with which an advised command reaches the same cluster. */
  readonly clientFlags?: string;
  /** What to say if there is no context file. */
  readonly absence?: string;
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

export async function natsChecks(probe: ComputerProbe, input: NatsInput): Promise<Check[]> {
  const checks = [await programCheck(input)];
  const contextFile = input.contextFile ?? contextPath(input.cluster, input.env);
  if (input.explicitContext) return serverChecks(contextFile, input);
  const mode = await probe.mode(contextFile);
  const { absence = `no cluster "${input.cluster}" is up here` } = input;
  if (mode === undefined) return [...checks, ok('context', `none: ${absence}`)];
  if ((mode & 0o077) !== 0) {
    const fix = `chmod 600 ${contextFile}, and change the password if others use this machine`;
    return [...checks, missing('context', `${contextFile} can be read by others`, fix)];
  }
  checks.push(ok('context', contextFile));
  return [...checks, ...(await serverChecks(contextFile, input))];
}

async function programCheck({ env, directory }: NatsInput): Promise<Check> {
  if (!env.NATS_SERVER && !orElse('', () => findServer(env)))
    return missing('nats-server', 'not found; it is the message bus and store', INSTALL_ADVICE);
  try {
    const program = findServer(env);
    const version = await natsServerVersion(program);
    // Throws for a version that is too old.
    featuresOf(version);
    const found = `${version} at ${program}`;
    const refusal = await checkCanOpen(statePaths(directory).nats, env).catch((error: Error) => error);
    if (refusal) return missing('nats-server', refusal.message, '');
    if (supports(version, 'safeReplicas')) return ok('nats-server', found);
    return warning(
      'nats-server',
      `${found}, too old for replicas`,
      `get nats-server 2.11 or newer: ${INSTALL_ADVICE}`,
    );
  } catch (error) {
    const fix = env.NATS_SERVER
      ? 'correct or unset NATS_SERVER'
      : `remove that program, and ${INSTALL_ADVICE}`;
    return missing('nats-server', (error as Error).message, fix);
  }
}

async function serverChecks(contextFile: string, input: NatsInput): Promise<Check[]> {
  const { clock, signal, directory, explicitContext } = input;
  const context = explicitContext ?? (await loadContext(contextFile));
  const address = withoutSecrets(context?.server ?? '');
  const paths = statePaths(directory);
  const plan = explicitContext ? undefined : readPlan(paths);
  const syncAlways = privateServerSyncs(paths, plan);
  const natsDirectory = explicitContext ? undefined : paths.nats;
  const connectOptions = {
    contextFile,
    chosen: explicitContext,
    name: 'troupe doctor',
    clock,
    trace: silentTrace,
    signal,
  };
  try {
    const { world, nats } = await connectWithContext({
      ...connectOptions,
      syncAlways,
      useSystemAccount: true,
      natsDirectory,
      withinMs: CONNECT_MS,
    });
    try {
      const checks = [
        ok('server', `reached at ${address}`),
        ...(await quorumChecks(context!, natsDirectory, clock)),
      ];
      if (checks.some(({ verdict }) => verdict === 'missing')) return checks;
      const store = await storeChecks(world, context!.cluster, input.clientFlags ?? '').catch(
        (error: Error) => {
          if (
            nats.advertised().length === 0 ||
            !(isFailoverError(error) || hasCode(error, 'UNAVAILABLE', 'TIMEOUT'))
          )
            throw error;
          return [lostQuorum(`JetStream has no leader: ${error.message}`, natsDirectory)];
        },
      );
      const isOwnCredential = plan?.joined?.role === 'node' && !store.some(({ name }) => name === 'nodes');
      const own = isOwnCredential ? await ownNodeChecks(world, context!.cluster, plan.joined!.name) : [];
      return [...checks, ...store, ...own];
    } finally {
      await nats.close();
    }
  } catch (error) {
    return [missing('server', `${address}: ${(error as Error).message}`, 'troupe up')];
  }
}

/** Checks the store. Reading its settings needs permissions that a node's credential lacks. */
async function storeChecks(world: World, cluster: string, clientFlags: string): Promise<Check[]> {
  try {
    const durability = await world.store.durability(Object.values(bucketsOf(cluster)));
    const { objects } = bucketsOf(cluster);
    // Opening a missing bucket would create it.
    const exists = durability.buckets.some(({ name }) => name === objects);
    const retention = exists ? await retentionChecks(await world.store.bucket(objects), cluster) : [];
    return [
      ...durabilityChecks(durability),
      ...retention,
      ...(await accountChecks(world.store, cluster)),
      ...(exists ? await expiryChecks(world, cluster) : []),
      ...auditChecks(await hostAudits(world, cluster).catch(() => [])),
      ...(await streamChecks(world.bus, cluster)),
      await consumerCheck(world, cluster),
      ...(exists ? await objectChecks(world, cluster, clientFlags) : []),
    ];
  } catch (error) {
    if (!hasCode(error, 'FORBIDDEN')) throw error;
    return [ok('durability', PERMISSION_HINT)];
  }
}

/** Reports each server and bucket, the resulting durability, and its warnings. */
function durabilityChecks(durability: Durability): Check[] {
  return [
    ...durability.servers.map((server) => ok('nats', serverLine(server))),
    ...durability.buckets.map(({ name, replicas, storage }) =>
      ok('bucket', `${name}: ${replicas} ${replicas === 1 ? 'copy' : 'copies'}, ${STORAGE_LABELS[storage]}`),
    ),
    ok('durability', durabilityLine(durability)),
    ...durability.warnings.map((text) => warning('durability', text, durability.cures?.[text] ?? '')),
  ];
}

const STORAGE_LABELS = { file: 'on disk', memory: 'in memory' };

/**
 * Finds consumers of watches that were never closed: those without a pending pull request in two consecutive checks.
 */
async function consumerCheck({ bus, clock }: World, cluster: string): Promise<Check> {
  const subject = `$JS.API.CONSUMER.LIST.KV_${bucketsOf(cluster).objects}`;
  const idle = async () => {
    const reply = await bus.request(subject, encode({}), { timeoutMs: CONNECT_MS });
    const { consumers = [] } = decode(reply.data) as { consumers?: Consumer[] };
    return new Set(consumers.filter(({ num_waiting: waiting }) => !waiting).map(({ name }) => name));
  };
  const before = await idle();
  if (before.size > 0) await clock.sleep(RECHECK_MS);
  const abandoned = before.size > 0 ? [...(await idle())].filter((name) => before.has(name)) : [];
  if (abandoned.length === 0) return ok('consumers', 'all have a subscriber');
  const fix = 'none needed: they expire within minutes';
  return warning('consumers', `${abandoned.length} left by watches that did not close cleanly`, fix);
}

interface Consumer {
  readonly name: string;
  readonly num_waiting?: number;
}
