// An adoption cannot be undone, and the replicas then need a running host. So a host that has users' kinds checks
// that they can start before it adopts a store.

import { jetStreamOf } from '../../messaging/jetstream.ts';
import { onCodes } from '../../messaging/retry.ts';
import { whileProgressing } from '../../messaging/start-up.ts';
import { findObjects } from '../cluster/same-store.ts';
import { asDurable, checkSubscriptions, digestIfIdle } from '../machines/index.ts';
import { checkRelease, openBuckets, resolveLimits } from '../resources/index.ts';
import { clusterId, hostView, readPlainRecord } from '../runtime/index.ts';
import { belongsToCluster } from './adoption.ts';
import { checkDistinct, type KindHostOptions } from './kind-hosts.ts';

interface CheckOptions extends KindHostOptions {
  readonly isStoreExternal?: boolean;
  /** True if the start creates the stream of facts, to which a kind may subscribe. */
  readonly storesFacts: boolean;
}

/** Does nothing unless the store is that of standalone replicas. Errors: those of `startKindHosts`. */
export async function checkKindsBeforeAdoption(options: CheckOptions): Promise<void> {
  if (!options.isStoreExternal || options.definitions.length === 0) return;
  const step = { waitingFor: 'the store', retryIf: onCodes('TIMEOUT', 'UNSURE') };
  await whileProgressing(options.world, step, () => checkKinds(options));
}

async function checkKinds(options: CheckOptions): Promise<void> {
  const { world, cluster, definitions } = options;
  const found = await findObjects(world.store, cluster);
  const stored = found && (await readPlainRecord(found, clusterId(cluster)));
  const settings = (stored?.record.object.spec ?? {}) as Readonly<Record<string, unknown>>;
  if (!settings.standalone || belongsToCluster(settings)) return;
  checkDistinct(definitions);
  const bucket = (await openBuckets(options)).buckets.objects;
  const view = hostView(bucket, { world, cluster, limits: resolveLimits(options.limits), digestIfIdle });
  try {
    await view.start();
    for (const one of definitions) await checkRelease(one, { world, cluster, view, bucket }, { definitions });
  } finally {
    view.stop();
  }
  if (options.storesFacts) return;
  for (const one of definitions)
    await checkSubscriptions(jetStreamOf(world.store), { cluster, bucket, view }, asDurable(one));
}
