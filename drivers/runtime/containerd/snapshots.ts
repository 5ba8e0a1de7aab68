// Lists and removes containerd's snapshots and blobs, because CRI has no calls for them. A snapshot is an unpacked
// layer of an image, or the writable layer of a container. A blob is a part of an image as it was fetched.
import { promisify } from 'node:util';
import { type ClientReadableStream, credentials, Metadata } from '@grpc/grpc-js';
import type { Clock } from '../../../messaging/ports.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { loadCriProtocol } from '../cri/cri.ts';
import { DEADLINE_MS } from '../cri/cri-call.ts';
import { GRPC, type GrpcFailure } from '../cri/cri-errors.ts';
import { CONTAINERD_NAMESPACE } from '../cri/cri-events.ts';
import type { Wire } from '../cri/cri-shapes.ts';

/** The lease of a sandbox has no expiry. */
const TEMPORARY = 'labels."containerd.io/gc.expire"';

export interface Snapshot {
  readonly name: string;
  /** The name of the layer below it, or empty. */
  readonly parent: string;
  /** Set for a completely unpacked layer. It differs each time that the layer is unpacked. */
  readonly layerId?: string;
}

export interface Snapshots {
  list(snapshotter: string): Promise<Snapshot[]>;
  /** Resolves to false if containerd has a record of a snapshot that is based on it. Idempotent. */
  remove(snapshotter: string, name: string): Promise<boolean>;
  /** Frees what only a pull or an import holds, so none may be under way. Errors: `RUNTIME`. */
  endTemporaryLeases(): Promise<void>;
  /** Resolves to the digests of the blobs that containerd has a record of. */
  listBlobs(): Promise<string[]>;
  /** Idempotent. */
  removeBlob(digest: string): Promise<void>;
  close(): void;
}

export function connectSnapshots(socket: string, clock: Clock): Snapshots {
  const { services } = loadCriProtocol().services.containerd;
  const address = `unix:${socket}`;
  const stub = new services.snapshots.v1.Snapshots(address, credentials.createInsecure(), {
    'grpc.default_authority': 'localhost',
    'grpc.use_local_subchannel_pool': 1,
    'grpc.max_reconnect_backoff_ms': 1_000,
  });
  const content = new services.content.v1.Content(address, credentials.createInsecure(), {
    channelOverride: stub.getChannel(),
  });
  const metadata = new Metadata();
  metadata.set('containerd-namespace', CONTAINERD_NAMESPACE);
  const options = () => ({ deadline: clock.now() + DEADLINE_MS.work });
  const leases = async (...args: string[]): Promise<string> => {
    const command = ['--address', socket, '--namespace', CONTAINERD_NAMESPACE, 'leases', ...args];
    const { exitCode, stdout, stderr } = await runProgram('ctr', command, '', DEADLINE_MS.work);
    if (exitCode !== 0) throw new TroupeError('RUNTIME', stderr.trim() || `ctr ended with ${exitCode}`);
    return stdout;
  };
  return {
    async list(snapshotter) {
      const pages: ClientReadableStream<Wire> = stub.list!({ snapshotter }, metadata, options());
      const found: Snapshot[] = [];
      for await (const { info } of pages) found.push(...(info as Wire[]).map(snapshotOf));
      return found;
    },
    async remove(snapshotter, key) {
      try {
        await promisify(stub.remove!.bind(stub))({ snapshotter, key }, metadata, options());
      } catch (error) {
        if ((error as GrpcFailure).code === GRPC.failedPrecondition) return false;
        ignoreNotFound(error as GrpcFailure);
      }
      return true;
    },
    async endTemporaryLeases() {
      const ids = (await leases('list', '--quiet', TEMPORARY)).split('\n').filter(Boolean);
      if (ids.length > 0) await leases('delete', '--sync', ...ids);
    },
    async listBlobs() {
      const pages: ClientReadableStream<Wire> = content.list!({}, metadata, options());
      const found: string[] = [];
      for await (const { info } of pages) found.push(...(info as Wire[]).map(({ digest }) => digest));
      return found;
    },
    async removeBlob(digest) {
      await promisify(content.delete!.bind(content))({ digest }, metadata, options()).catch(ignoreNotFound);
    },
    close: () => stub.close(),
  };
}

function ignoreNotFound(error: GrpcFailure): void {
  if (error.code !== GRPC.notFound) throw error;
}

function snapshotOf({ name, parent, kind, createdAt }: Wire): Snapshot {
  if (kind !== 'COMMITTED') return { name, parent };
  return { name, parent, layerId: `${name}@${createdAt?.seconds}.${createdAt?.nanos}` };
}
