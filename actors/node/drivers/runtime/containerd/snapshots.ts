// Lists and removes containerd's snapshots, because CRI has no calls for them. A snapshot is an unpacked layer of an
// image, or the writable layer of a container.
import { promisify } from 'node:util';
import { type ClientReadableStream, credentials, Metadata } from '@grpc/grpc-js';
import type { Clock } from '../../../../../messaging/ports.ts';
import { loadCriProtocol } from '../cri/cri.ts';
import { DEADLINE_MS } from '../cri/cri-call.ts';
import { GRPC, type GrpcFailure } from '../cri/cri-errors.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import type { Wire } from '../cri/cri-shapes.ts';

export interface Snapshot {
  readonly name: string;
  /** The name of the layer below it, or empty. */
  readonly parent: string;
  /** Set for a completely unpacked layer. It differs each time that the layer is unpacked. */
  readonly layerId?: string;
}

export interface Snapshots {
  list(snapshotter: string): Promise<Snapshot[]>;
  /** Fails if another snapshot is based on it. Idempotent. */
  remove(snapshotter: string, name: string): Promise<void>;
  close(): void;
}

export function connectSnapshots(socket: string, clock: Clock): Snapshots {
  const Service = loadCriProtocol().services.containerd.services.snapshots.v1.Snapshots;
  const stub = new Service(`unix:${socket}`, credentials.createInsecure(), {
    'grpc.default_authority': 'localhost',
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 1_000,
  });
  const metadata = new Metadata();
  metadata.set('containerd-namespace', CONTAINERD_NAMESPACE);
  const options = () => ({ deadline: clock.now() + DEADLINE_MS.work });
  return {
    async list(snapshotter) {
      const pages: ClientReadableStream<Wire> = stub.list!({ snapshotter }, metadata, options());
      const found: Snapshot[] = [];
      for await (const { info } of pages) found.push(...(info as Wire[]).map(snapshotOf));
      return found;
    },
    async remove(snapshotter, key) {
      await promisify(stub.remove!.bind(stub))({ snapshotter, key }, metadata, options()).catch(
        (error: GrpcFailure) => {
          if (error.code !== GRPC.notFound) throw error;
        },
      );
    },
    close: () => stub.close(),
  };
}

function snapshotOf({ name, parent, kind, createdAt }: Wire): Snapshot {
  if (kind !== 'COMMITTED') return { name, parent };
  return { name, parent, layerId: `${name}@${createdAt?.seconds}.${createdAt?.nanos}` };
}
