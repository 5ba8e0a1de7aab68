// The Bucket port of a service with a limited credential. A host performs each operation (store-relay.ts).
import type {
  Bucket,
  BucketUsage,
  Entry,
  ReadOptions,
  WatchEvent,
  WatchOptions,
} from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { ATTEMPT_MS, type ClusterLink } from './cluster-link.ts';
import { decodeParts, encodeParts, entryOfPart, POLL_MS, type StoreRequest } from './protocol.ts';

type Arguments = Omit<StoreRequest, 'bucket'>;

export class RelayedBucket implements Bucket {
  readonly name: StoreRequest['bucket'];
  private readonly link: ClusterLink;
  private readonly epoch: (() => number) | undefined;

  constructor(link: ClusterLink, name: StoreRequest['bucket'], epoch?: () => number) {
    this.epoch = epoch;
    this.link = link;
    this.name = name;
  }

  async get(key: string, options?: ReadOptions): Promise<Entry | undefined> {
    return (await this.read({ method: 'get', key, confirmed: options?.confirmed })).map(entryOfPart)[0];
  }

  async getRevision(key: string, revision: number): Promise<Entry | undefined> {
    return (await this.read({ method: 'getRevision', key, revision })).map(entryOfPart)[0];
  }

  /** One request for each entry, since all of them may not fit in a message. */
  async history(key: string): Promise<Entry[]> {
    const [revisions] = await this.read({ method: 'revisions', key });
    const entries = await Promise.all((revisions!.head as number[]).map((one) => this.getRevision(key, one)));
    return entries.filter((entry): entry is Entry => entry !== undefined);
  }

  async lastRevision(): Promise<number> {
    return (await this.read({ method: 'lastRevision' }))[0]!.head as number;
  }

  update(key: string, value: Uint8Array, expected: number): Promise<number> {
    return this.write({ method: 'update', key, revision: expected }, value);
  }

  put(key: string, value: Uint8Array): Promise<number> {
    return this.write({ method: 'put', key }, value);
  }

  delete(key: string, expected: number, user?: string, value?: Uint8Array): Promise<number> {
    return this.write({ method: 'delete', key, revision: expected, user }, value);
  }

  async trim(): Promise<void> {
    throw new TroupeError('FORBIDDEN', "only the cluster's hosts remove history");
  }

  async usage(): Promise<BucketUsage> {
    throw new TroupeError('FORBIDDEN', "only the cluster's hosts read the usage of the store");
  }

  /** Only for the leases of one kind, `<plural>.*`. Records come from the feed. */
  async *watch({ filter = '', fromRevision, signal }: WatchOptions = {}): AsyncGenerator<WatchEvent> {
    const { world, subjects, credential } = this.link;
    const options = { signal, idleMs: POLL_MS + ATTEMPT_MS };
    let isCurrent = fromRevision !== undefined;
    for (let next = fromRevision; !signal?.aborted; ) {
      const head = { plural: filter.split('.')[0], fromRevision: isCurrent ? next : undefined };
      const replies = world.bus.stream(
        subjects.hosting(credential, 'leases'),
        encodeParts([{ head }]),
        options,
      );
      for await (const { data } of replies) {
        for (const part of decodeParts(data)) {
          const event: WatchEvent =
            typeof part.head === 'number'
              ? { type: 'current', revision: part.head }
              : { type: 'entry', entry: entryOfPart(part) };
          isCurrent ||= event.type === 'current';
          next = (event.type === 'entry' ? event.entry.revision : event.revision) + 1;
          yield event;
        }
      }
    }
  }

  private read(request: Arguments) {
    return this.link.read('store', { bucket: this.name, ...request });
  }

  private async write(request: Arguments, data: Uint8Array | undefined): Promise<number> {
    try {
      const head = { bucket: this.name, epoch: this.epoch?.(), ...request };
      // Without an expected revision, a copy that arrives late could undo a later write.
      const send = request.revision ? 'callWithCopy' : 'call';
      const [reply] = await this.link[send]('store', [{ head, data }]);
      return reply!.head as number;
    } catch (cause) {
      if (!hasCode(cause, 'TIMEOUT')) throw cause;
      throw new TroupeError('UNSURE', `${request.key}: ${cause.message}`, { cause });
    }
  }
}
