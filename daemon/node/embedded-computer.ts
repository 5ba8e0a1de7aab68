// Runs this computer as the node of an embedded cluster. The state directory has the same layout and plan file as with
// `troupe up`, so that `troupe down` can clean up after a program that was killed.
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import { type RealNode, type RealNodeOptions, startRealNode } from '../../drivers/computer/real.ts';
import { removeRealNode } from '../../drivers/computer/real-removal.ts';
import type { Clock, Trace } from '../../messaging/ports.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { tryLock, type Unlock } from '../../messaging/system/socket-lock.ts';
import { migrateStateDirectory } from '../../migrations/state-directory/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { chooseSnapshotter } from '../checks/disk-checks.ts';
import { preflight } from '../checks/preflight.ts';
import { realProbe } from '../checks/probe.ts';
import { type ApiSecret, apiAuthoritySecret } from '../gateway/certificates.ts';
import { serverPaths } from '../nats-server/index.ts';
import { mayHavePods } from '../rollback.ts';
import { type DirectoryLock, inUseError, lockDirectory, lockName } from '../state/directory-lock.ts';
import { checkLocation } from '../state/relocation.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  nodeResourceNames,
  readPlan,
  type StateDirectory,
  statePaths,
  writePlan,
} from '../state/state-directory.ts';
import { checkNamesAreFree, stateFiles } from '../state/state-files.ts';
import { keepLogsBounded } from '../supervision/log-rotation.ts';
import { untilReady } from './ready-timeout.ts';

const FIXED_SETTINGS = {
  runtime: 'containerd',
  embedded: true,
  privateServer: true,
} as const;
const NEEDS_STORE = 'keepContainers requires a durable store, such as nats: "embedded"';

export interface ComputerOptions extends Pick<ClusterPlan, 'services'> {
  readonly config: NodeConfig;
  readonly directory: string;
  readonly cluster: string;
  /** True if the store is in memory. Pods from an earlier run are then orphaned, and are removed at startup. */
  readonly isEphemeral: boolean;
  readonly clock: Clock;
  readonly trace: Trace;
}

export interface EmbeddedComputer {
  readonly natsDirectory: string;
  /** The secret of the API's certificate authority. It is stored if pods, which trust it, can outlive the process. */
  apiSecret(): ApiSecret | undefined;
  startNode(
    options: Pick<RealNodeOptions, 'world' | 'shards' | 'recordEvent' | 'podNetwork'>,
  ): Promise<RealNode>;
  /** Applies a timeout to the wait for the node. Errors: `TIMEOUT`. */
  withReadyTimeout(ready: Promise<void>, node: RealNode): Promise<void>;
  /** Call when the cluster has started. Until then, `close` leaves the containers of an earlier process running. */
  takeOver(): void;
  /** Makes `close` only release the directory. Errors: `BAD_REQUEST` if the store is in memory. */
  keepContainers(): void;
  /** Removes containers, containerd and the pod network. Images and volumes on disk stay. */
  close(): Promise<void>;
}

/** Locks and prepares the directory. Errors: `SETUP`. */
export async function openComputer(options: ComputerOptions): Promise<EmbeddedComputer> {
  checkIsRoot();
  const { cluster, clock, trace, services, config } = options;
  const { version } = JSON.parse(await readFile(packageFile('package.json'), 'utf8')) as { version: string };
  const paths = statePaths(options.directory);
  const shared = { ...config, ...nodeResourceNames(paths.directory), cluster, node: 'n1' };
  const plan: ClusterPlan = { ...shared, services, ...FIXED_SETTINGS };
  const node = { ...shared, directory: paths.node };
  const removeNode = () =>
    removeRealNode({ ...node, clock, keepImages: true, keepPods: !options.isEphemeral });
  const unlock = await lockNode(paths);
  let previous: ClusterPlan | undefined;
  try {
    previous = readPlan(paths);
    checkOwner(paths, plan, previous);
    checkLocation(paths, previous, options);
    if (previous && options.isEphemeral) {
      await removeNode();
      await removeAgentFiles(paths, previous);
    }
    for (const warning of await preflight(paths.directory, plan, clock)) trace.log('warn', warning);
    // Another program may have taken the directory during the checks.
    checkOwner(paths, plan, readPlan(paths));
    writePlan(createStateDirectory(paths.directory), plan);
    migrateStateDirectory(paths.directory);
  } catch (error) {
    unlock();
    throw error;
  }
  const hadPods = previous !== undefined && mayHavePods(paths, previous);
  let stopRotation: (() => Promise<void>) | undefined;
  let ownsNode = false;
  let keepsContainers = false;
  return {
    natsDirectory: paths.nats,
    apiSecret: () => (options.isEphemeral ? undefined : apiAuthoritySecret(paths, plan)),
    startNode(given) {
      ownsNode = !hadPods;
      return startRealNode({
        ...given,
        ...node,
        version: `v${version}`,
        chooseSnapshotter: () => chooseSnapshotter(realProbe(), paths.directory),
      });
    },
    withReadyTimeout: (ready, { agent }) => untilReady(ready, agent, options),
    takeOver() {
      ownsNode = true;
      stopRotation = startLogRotation(paths, options);
    },
    keepContainers() {
      if (options.isEphemeral) throw new TroupeError('BAD_REQUEST', NEEDS_STORE);
      keepsContainers = true;
    },
    async close() {
      try {
        await stopRotation?.();
        if (keepsContainers) return;
        if (ownsNode) await removeNode();
        else if (previous) writePlan(paths, previous);
      } finally {
        unlock();
      }
    },
  };
}

function checkIsRoot(): void {
  if (process.platform !== 'linux' || process.getuid?.() !== 0)
    throw new TroupeError(
      'SETUP',
      'runtime: "containerd" requires root on Linux. Run as root, or start a cluster with "troupe up --docker" ' +
        'and use connect().',
    );
}

/** An embedded cluster has no supervisor to rotate its logs. Returns the function that stops the rotation. */
function startLogRotation(paths: StateDirectory, { clock, trace }: ComputerOptions): () => Promise<void> {
  const stop = new AbortController();
  const running = keepLogsBounded(
    { files: [join(paths.node, 'containerd', 'containerd.log')], natsLog: serverPaths(paths.nats).log },
    { clock, signal: stop.signal, log: (line) => trace.log('warn', line) },
  );
  return () => {
    stop.abort();
    return running;
  };
}

async function removeAgentFiles({ directory }: StateDirectory, plan: ClusterPlan): Promise<void> {
  const stale = stateFiles(directory, plan).managed.filter((path) => path.startsWith('node/agent/'));
  for (const path of stale) await rm(join(directory, path), { recursive: true, force: true });
}

function checkOwner(
  { directory }: StateDirectory,
  plan: ClusterPlan,
  previous: ClusterPlan | undefined,
): void {
  if (!previous) checkNamesAreFree(directory, plan);
  else if (!previous.embedded || previous.cluster !== plan.cluster) {
    const owner = previous.embedded ? `the cluster "${previous.cluster}"` : 'a cluster of the troupe command';
    throw new TroupeError('SETUP', `${directory} belongs to ${owner}: choose another directory`);
  }
}

async function lockNode({ directory }: StateDirectory): Promise<Unlock> {
  const own = await tryLock(lockName(directory, 'node'));
  let lock: DirectoryLock | undefined;
  const unlock = () => {
    lock?.[Symbol.dispose]();
    own?.();
  };
  try {
    if (!own) throw inUseError(directory);
    lock = await lockDirectory(directory);
    return unlock;
  } catch (error) {
    unlock();
    throw error;
  }
}
