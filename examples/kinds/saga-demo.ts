// Runs the saga on two replicas in the local cluster, and kills them with SIGKILL while transfers are in flight.
// The first argument can name another cluster's context file.
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { connect, hostKinds, TroupeError } from 'troupe';
import { Transfer, Wallet } from './saga.ts';
import { audit, isFinished, OPENING_CENTS, transferSpec, WALLETS } from './saga-audit.ts';

const ROUNDS = 3;
const TRANSFERS_PER_ROUND = 40;
const target = process.argv.length > 2 ? { contextFile: process.argv[2] } : {};

async function startReplica(name: string): Promise<ChildProcess> {
  const replica = fork(import.meta.filename, process.argv.slice(2), {
    env: { ...process.env, SAGA_REPLICA: name },
  });
  const [message] = await Promise.race([once(replica, 'message'), once(replica, 'exit')]);
  if (message !== 'ready') throw new Error(`${name} did not start`);
  return replica;
}

/** Applying the same spec again changes nothing, so a request with an unknown outcome can be repeated. */
async function retry<Result>(request: () => Promise<Result>, attempts = 5): Promise<Result> {
  return request().catch((error: unknown) => {
    const isTemporary =
      error instanceof TroupeError && ['TIMEOUT', 'UNAVAILABLE', 'NO_HOST'].includes(error.code);
    if (!isTemporary || attempts === 1) throw error;
    return retry(request, attempts - 1);
  });
}

async function runDemo(): Promise<void> {
  const cluster = await connect(target);
  const replicas = await Promise.all([startReplica('replica-0'), startReplica('replica-1')]);
  const { metadata } = await cluster.create({
    apiVersion: 'v1',
    kind: 'Namespace',
    metadata: { generateName: 'saga-' },
  });
  const namespace = metadata.name!;
  for (const id of WALLETS) await cluster.actor(Wallet, { namespace, id }).apply({ cents: OPENING_CENTS });

  for (let round = 0; round < ROUNDS; round++) {
    const transfers = Array.from({ length: TRANSFERS_PER_ROUND }, async (_, offset) => {
      const index = round * TRANSFERS_PER_ROUND + offset;
      const transfer = cluster.actor(Transfer, { namespace, id: `t${index}` });
      await retry(() => transfer.apply(transferSpec(index)));
      await transfer.until(isFinished, { withinMs: 120_000 });
    });
    await Promise.race(transfers);
    const victim = round % 2;
    replicas[victim]!.kill('SIGKILL');
    await once(replicas[victim]!, 'exit');
    const { items } = await cluster.resource(Transfer, { namespace }).list();
    console.log(
      `killed replica-${victim} with ${items.filter((one) => !isFinished(one)).length} transfers in flight`,
    );
    // After the last kill, the other replica takes over.
    if (round < ROUNDS - 1) replicas[victim] = await startReplica(`replica-${victim}`);
    await Promise.all(transfers);
  }

  const wallets = (await cluster.resource(Wallet, { namespace }).list()).items;
  const transfers = (await cluster.resource(Transfer, { namespace }).list()).items;
  audit(wallets, transfers);
  const total = wallets.reduce((sum, { status }) => sum + status.context.cents, 0);
  console.log(`${transfers.length} transfers finished, and the wallets hold ${total} cents`);

  await cluster.delete('namespaces', namespace);
  await cluster.resource('namespaces').ref(namespace).untilGone();
  for (const replica of replicas) if (replica.connected) replica.disconnect();
  await cluster.close();
}

async function runReplica(name: string): Promise<void> {
  const service = await hostKinds({ definitions: [Wallet, Transfer], name, ...target });
  process.send!('ready');
  await once(process, 'disconnect');
  await service.close();
}

await (process.env.SAGA_REPLICA ? runReplica(process.env.SAGA_REPLICA) : runDemo());
