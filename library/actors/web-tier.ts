// A process that reaches actors and runs none. It holds no lease and creates no bucket. Only the HTTP handler reads
// the store, so that is opened at the handler's first request.

import { findObjects } from '../../actors/cluster/same-store.ts';
import { digestIfIdle } from '../../actors/machines/index.ts';
import { KERNEL_LIMITS } from '../../actors/resources/index.ts';
import { allowsSelection, hostView, objectBucket } from '../../actors/runtime/index.ts';
import { connectService } from '../../actors/user-kinds/hosting/service-connection.ts';
import { type Family, processFamilies } from '../../messaging/telemetry/metrics.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { RecordSource } from '../http/records.ts';
import type { ReplicaOptions } from './replica.ts';
import type { Tier } from './tier.ts';

export class WebTier implements Tier {
  /** Its last requests need its view. */
  readonly isReplaceable = false;
  readonly failure = undefined;
  readonly #options: ReplicaOptions;
  #source: RecordSource | undefined;
  #opening: Promise<void> | undefined;
  #isStopped = false;

  constructor(options: ReplicaOptions) {
    this.#options = options;
  }

  get source(): RecordSource {
    if (!this.#source) throw new TroupeError('UNAVAILABLE', 'the store is not open');
    return this.#source;
  }

  opened(): Promise<void> {
    this.#opening ??= this.#open().catch((error: unknown) => {
      this.#source?.view.stop();
      this.#source = this.#opening = undefined;
      // The request has not been sent, so its outcome is known.
      throw new TroupeError('UNAVAILABLE', (error as Error).message, { cause: error });
    });
    return this.#opening;
  }

  confirm(): Promise<void> {
    return this.#source?.view.freshness.confirm() ?? this.#options.world.bus.flush();
  }

  async families(): Promise<Family[]> {
    return processFamilies();
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#source?.view.stop();
  }

  async #open(): Promise<void> {
    this.#source = await sourceOf(this.#options);
    if (this.#isStopped) throw new TroupeError('UNAVAILABLE', 'the app is closed');
    await this.#source.view.start();
  }
}

async function sourceOf(options: ReplicaOptions): Promise<RecordSource> {
  const { world, cluster, credential } = options;
  const service = credential && (await connectService(options));
  if (service) return { view: service.view, bucket: service.opened.buckets.objects };
  if (!(await findObjects(world.store, cluster)))
    throw new TroupeError('UNAVAILABLE', `no replica has run under the cluster name "${cluster}" yet`);
  const bucket = await objectBucket(options, { create: false });
  const followedKinds = (await allowsSelection(bucket)) ? [] : undefined;
  return {
    bucket,
    view: hostView(bucket, {
      world,
      cluster,
      limits: KERNEL_LIMITS,
      followedKinds,
      digestIfIdle,
      omitsWaiting: true,
    }),
  };
}
