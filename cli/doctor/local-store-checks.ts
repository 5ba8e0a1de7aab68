// The checks for a local store. It needs neither root nor the programs that run containers.
import { type Check, type ComputerProbe, missing, ok } from '../../daemon/checks/check.ts';
import { diskCheck } from '../../daemon/checks/disk-checks.ts';
import { nodeCheck } from '../../daemon/checks/process-checks.ts';
import { connectNats, durabilityLine } from '../../messaging/nats/index.ts';
import { openLocalStore } from '../../messaging/nats-server/local-store.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import type { ChosenStore } from '../local-store.ts';
import type { NatsInput } from './nats-checks.ts';
import { retentionChecks } from './retention-checks.ts';

type Input = ChosenStore & Pick<NatsInput, 'env' | 'clock'>;

export async function localStoreChecks(probe: ComputerProbe, input: Input): Promise<Check[]> {
  const { directory } = input;
  return [
    ok('local store', `${directory}; to check this machine for containers, run this outside the project`),
    nodeCheck(process.version),
    await diskCheck(probe, directory),
    ...(await serverChecks(input).catch((error: Error) => [missing('server', error.message, '')])),
  ];
}

async function serverChecks({ directory, cluster, env, clock }: Input): Promise<Check[]> {
  const ports = { clock, random: systemRandom(), trace: silentTrace };
  const { url, credentials, close } = await openLocalStore({
    ...ports,
    directory,
    environment: env,
  });
  await using _server = { [Symbol.asyncDispose]: close };
  const nats = await connectNats({
    ...ports,
    ...credentials,
    servers: url,
    syncAlways: true,
    name: 'troupe doctor',
  });
  await using _connection = { [Symbol.asyncDispose]: nats.close };
  // The other buckets are in memory, and exist only after a replica has started.
  const { objects } = bucketsOf(cluster);
  const durability = await nats.store.durability([objects]);
  return [
    ok('server', `reached at ${url}`),
    ok('durability', durabilityLine(durability)),
    ...(durability.buckets.length > 0
      ? await retentionChecks(await nats.store.bucket(objects), cluster)
      : []),
  ];
}
