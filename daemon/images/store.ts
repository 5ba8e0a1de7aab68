// The JetStream stream that keeps imported images for the nodes that lack them. Images share the layers that they have
// in common. Its subjects, below `images.<id>`:
//
//   chunk          the bytes of a blob, or of a whole archive
//   image          an image, with the IDs of its blobs. Only this says that a blob has been verified.
//   archive        the description of a whole archive, of which the last one counts
//   node.<uid>     the last transfer of the name to the node brought this image
//   removed.<uid>  a user has removed the image from the node
//   claim          an import or a removal in progress
//
// And below `images.store`:
//
//   lock            a host is deciding what to add or delete
//   dropped         the last releases that have made room
//   unpinned.<uid>  how many dropped releases the node has been told of

import type { ReadBlobs } from '../../client/images/nodes.ts';
import { decode, encode } from '../../messaging/envelope.ts';
import { toToken } from '../../messaging/identity.ts';
import { createFitted, fittingBytes } from '../../messaging/nats/account-limits.ts';
import { readAccount } from '../../messaging/nats/account-quota.ts';
import {
  type ApiError,
  fromJetStreamError,
  JetStreamError,
  JS_ERROR,
} from '../../messaging/nats/jetstream-errors.ts';
import type { AccountInfo, StreamInfo } from '../../messaging/nats/stream-api.ts';
import type { Bus, Clock, Headers, Random, World } from '../../messaging/ports.ts';
import { onCodes, retry } from '../../messaging/retry.ts';
import { bucketsOf, imageStreamOf, type Subjects, subjectsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import {
  type Catalog,
  type Claim,
  type Copies,
  type Copy,
  type Dropped,
  IMAGE_STORE_LIMITS,
  type KeptImage,
} from './catalog.ts';
import { imagesInArchive, type WholeArchive } from './whole-archives.ts';

/** A claim that is not renewed, or a lock that is not released, belongs to a host that has died. */
export const IMAGE_STORE_TIMES = { claimMs: 90_000, lockMs: 30_000 };
/** The most of an account's free quota that the images take. */
const QUOTA_SHARE = 1 / 4;
/** Left for descriptions and receipts. */
const HEADROOM_SHARE = 1 / 256;
const MAX_CHUNK_BYTES = 512 * 1024;
/** About 2,000 names. */
const MAX_DROPPED_BYTES = 128 * 1024;
const REQUEST_MS = 30_000;
const LOCK_RETRY_MS = 50;
const ELECTION_RETRIES = { delayMs: 250, withinMs: 15_000, retryIf: onCodes('UNAVAILABLE') };
/** A whole archive that is incomplete for this long belongs to a command that was killed. */
const ABANDONED_MS = 3_600_000;
/** Starts the ID of a blob, and never that of a whole archive. */
const BLOB = 'blob-';
const CONFLICTS: readonly unknown[] = [JS_ERROR.wrongLastSequence, JS_ERROR.wrongLastSequenceConstant];
const LOST = 'a part of it was deleted, because the disk of a NATS server was almost full';

const sizing = () => ({ maxBytes: IMAGE_STORE_LIMITS.bytes, share: QUOTA_SHARE });

type Receipt = 'node' | 'removed';

/** A Node keeps its UID when another computer takes over its name. */
export const computerOf = ({ status }: Node): string => status?.nodeInfo?.machineID ?? '';

interface Contents {
  readonly version: string;
  readonly dropped: Dropped;
  /** The number of chunks, by ID. */
  readonly chunks: ReadonlyMap<string, number>;
  readonly images: readonly KeptImage[];
  readonly archives: readonly WholeArchive[];
  readonly claims: readonly (Claim & { readonly at: number })[];
}

/** Errors: those of the bus, and of JetStream. */
export class ImageStore {
  readonly name: string;
  readonly #bus: Bus;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #cluster: string;
  readonly #subjects: Subjects;
  #last: Contents | undefined;

  constructor({ bus, clock, random }: Pick<World, 'bus' | 'clock' | 'random'>, cluster: string) {
    this.name = imageStreamOf(cluster);
    this.#bus = bus;
    this.#clock = clock;
    this.#random = random;
    this.#cluster = cluster;
    this.#subjects = subjectsOf(cluster);
  }

  /** Undefined if nothing is kept. */
  info(stream = this.name): Promise<StreamInfo | undefined> {
    return this.#request(`$JS.API.STREAM.INFO.${stream}`, encode({}));
  }

  /** Creates the stream, with as many replicas as the objects have. It reserves no space unless the account insists. */
  async ensure(): Promise<StreamInfo> {
    const existing = await this.info();
    if (existing) return existing;
    const objects = await this.info(`KV_${bucketsOf(this.#cluster).objects}`);
    const storage = { storage: 'file', num_replicas: objects?.config.num_replicas ?? 1 } as const;
    const config = {
      name: this.name,
      subjects: [this.#subjects.image('*', '>')],
      discard: 'new',
      ...storage,
    };
    const create = async (fitted: object) =>
      (await this.#request<StreamInfo>(`$JS.API.STREAM.CREATE.${this.name}`, encode(fitted)))!;
    return createFitted(config, { sizing: sizing(), account: () => this.#account(), create });
  }

  /** The room for all images. */
  async limitBytes(): Promise<number> {
    const info = await this.info();
    const reserved = Number(info?.config.max_bytes);
    const fitting = async () =>
      info ? info.state.bytes + fittingBytes(info.config, await this.#account(), sizing()) : Infinity;
    const bytes = reserved > 0 ? reserved : Math.min(IMAGE_STORE_LIMITS.bytes, await fitting());
    return Math.floor(bytes * (1 - HEADROOM_SHARE));
  }

  async catalog(): Promise<Catalog> {
    const { version, dropped, chunks, images, archives, claims } = await this.#contents();
    const live = claims.filter((claim) => this.#isLive(claim));
    const isWhole = (copy: Copy) => (chunks.get(copy.id) ?? 0) === copy.chunks;
    const all = [...archives.flatMap((one) => imagesInArchive(one, this.#chunkBytes)), ...images];
    return {
      // A claim expires without a write.
      version: `${version},${live.length}`,
      dropped,
      images: all
        .map((image) => (Object.values(image.copies).every(isWhole) ? image : { ...image, problem: LOST }))
        .sort((a, b) => a.order - b.order),
      claims: live,
      isWhole,
    };
  }

  /** Runs short work that no other host's may overlap: all that adds a claim or an image, or deletes something. */
  async exclusively<T>(work: () => Promise<T>): Promise<T> {
    const subject = this.#subjects.image('store', 'lock');
    const clock = this.#clock;
    const { lockMs } = IMAGE_STORE_TIMES;
    let holder = { seq: 0, since: 0 };
    const policy = { clock, delayMs: LOCK_RETRY_MS, withinMs: 3 * lockMs, retryIf: onCodes('CONFLICT') };
    const own = await retry(policy, undefined, async (attempt) => {
      const seq = attempt > 0 && (await this.#get({ last_by_subj: subject }))?.seq;
      if (seq && seq !== holder.seq) holder = { seq, since: clock.monotonic() };
      if (seq && clock.monotonic() - holder.since >= lockMs) await this.#purge(subject, seq);
      return this.#publish(subject, new Uint8Array(), { 'Nats-Expected-Last-Subject-Sequence': '0' });
    });
    try {
      return await work();
    } finally {
      await this.#purge(subject, own).catch(() => {});
    }
  }

  /** Adds or renews it. */
  async claim(claim: Claim): Promise<void> {
    await this.#publish(this.#subjects.image(claim.id, 'claim'), encode({ ...claim, at: this.#clock.now() }));
  }

  release({ id }: Claim): Promise<void> {
    return this.#purge(this.#subjects.image(id, 'claim'));
  }

  newCopy(size: number): Copy {
    return { id: BLOB + this.#random.token(12), size, chunks: Math.ceil(size / this.#chunkBytes) };
  }

  async write({ id }: Copy, content: AsyncIterable<Uint8Array>): Promise<void> {
    const subject = this.#subjects.image(id, 'chunk');
    for await (const chunk of inChunks(content, this.#chunkBytes)) await this.#publish(subject, chunk);
  }

  /** Errors: also `GONE` if the stream lacks a part. */
  async *read({ id, size, chunks }: Copy): AsyncGenerator<Uint8Array> {
    const filter = this.#subjects.image(id, 'chunk');
    let found = 0;
    for (let seq = 1, left = chunks; left > 0; left -= 1) {
      const message = await this.#get({ seq, next_by_subj: filter });
      if (!message) break;
      found += message.data.length;
      yield message.data;
      seq = message.seq + 1;
    }
    if (found !== size)
      throw new TroupeError('GONE', `stream ${this.name} has ${found} of ${size} bytes of it`);
  }

  blobs(copies: Copies): ReadBlobs {
    const read = (copy: Copy) => this.read(copy);
    return async function* (digests) {
      for (const digest of digests)
        yield { digest, size: copies[digest]!.size, content: read(copies[digest]!) };
    };
  }

  async add(image: Omit<KeptImage, 'id' | 'order' | 'at'>): Promise<KeptImage> {
    const kept = { ...image, id: this.#random.token(12), at: this.#clock.now() };
    return { ...kept, order: await this.#publish(this.#subjects.image(kept.id, 'image'), encode(kept)) };
  }

  /** Deletes the images with their receipts, and then all that neither an image nor a claim needs. */
  async drop(dropped: readonly KeptImage[]): Promise<void> {
    const { chunks, images, archives, claims } = await this.#contents();
    const isKept = (id: string, name: string) => !dropped.some((one) => one.id === id && one.name === name);
    const gone = images.filter(({ id, name }) => !isKept(id, name)).map(({ id }) => id);
    for (const archive of archives) {
      const { id, at, bytes, problem } = archive;
      const left = archive.images.filter((name) => isKept(id, name));
      const isAbandoned = bytes === undefined && !problem && this.#clock.now() - at > ABANDONED_MS;
      if (left.length === 0 || isAbandoned) gone.push(id);
      else if (left.length < archive.images.length)
        await this.#publish(this.#subjects.image(id, 'archive'), encode({ ...archive, images: left }));
    }
    gone.push(...claims.filter((claim) => !this.#isLive(claim)).map(({ id }) => id));
    const holders = [...images, ...claims].filter(({ id }) => !gone.includes(id));
    const needed = new Set(holders.flatMap(({ copies }) => Object.values(copies).map(({ id }) => id)));
    gone.push(...[...chunks.keys()].filter((id) => id.startsWith(BLOB) && !needed.has(id)));
    for (const id of gone) await this.#purge(this.#subjects.image(id, '>'));
  }

  /** A node that is away for more releases than the list holds keeps the earlier ones pinned. */
  async addDropped(images: readonly KeptImage[]): Promise<void> {
    const { dropped } = await this.#contents();
    const all = [...dropped.releases, ...images.map(({ name, selector }) => ({ name, selector }))];
    let room = Math.min(MAX_DROPPED_BYTES, this.#chunkBytes);
    const last = all.findLastIndex((one) => {
      room -= encode(one).length;
      return room < 0;
    });
    const next = { count: dropped.count + images.length, releases: all.slice(last + 1) };
    await this.#replace(this.#subjects.image('store', 'dropped'), next);
  }

  async unpinnedCount(node: Node): Promise<number> {
    const found = await this.#get({ last_by_subj: this.#receiptSubject('unpinned', 'store', node) });
    return found ? Number(decode(found.data)) : 0;
  }

  setUnpinnedCount(node: Node, count: number): Promise<void> {
    return this.#replace(this.#receiptSubject('unpinned', 'store', node), count);
  }

  async addReceipt(receipt: Receipt, { id }: Pick<KeptImage, 'id'>, node: Node): Promise<void> {
    const subject = this.#receiptSubject(receipt, id, node);
    await this.#publish(subject, encode(computerOf(node)));
    // A delivery can end after its image was dropped, and nothing else would delete the receipt.
    const has = (part: string) => this.#get({ last_by_subj: this.#subjects.image(id, part) });
    if (!(await has('image')) && !(await has('archive'))) await this.#purge(subject);
  }

  deleteReceipt({ id }: KeptImage, node: Node): Promise<void> {
    return this.#purge(this.#receiptSubject('node', id, node));
  }

  /** Includes the receipts of an earlier computer with the node's name. */
  async idsWithReceipt(node: Node): Promise<Set<string>> {
    const info = await this.#infoWith(this.#receiptSubject('node', '*', node));
    return new Set(Object.keys(info?.state.subjects ?? {}).map((subject) => subject.split('.').at(-3)!));
  }

  async hasReceipt(receipt: Receipt, { id }: KeptImage, node: Node): Promise<boolean> {
    const found = await this.#get({ last_by_subj: this.#receiptSubject(receipt, id, node) });
    return found !== undefined && decode(found.data) === computerOf(node);
  }

  /** The description of an image never changes, so each is read once. */
  async #contents(): Promise<Contents> {
    const versionOf = (info: StreamInfo | undefined) =>
      String([info?.created, info?.state.last_seq, info?.state.messages]);
    const last = this.#last;
    if (last && last.version === versionOf(await this.info())) return last;
    const info = await this.#infoWith(this.#subjects.image('*', '*'));
    const known = new Map(last?.images.map((image) => [image.id, image]));
    const chunks = new Map<string, number>();
    const found: Record<string, object[]> = { image: [], archive: [], claim: [], dropped: [] };
    for (const [subject, count] of Object.entries(info?.state.subjects ?? {})) {
      const [id = '', part = ''] = subject.split('.').slice(-2);
      if (part === 'chunk') chunks.set(id, count);
      else if (known.has(id)) found.image!.push(known.get(id)!);
      else if (Object.hasOwn(found, part)) {
        const message = await this.#get({ last_by_subj: subject });
        if (message) found[part]!.push({ order: message.seq, ...(decode(message.data) as object) });
      }
    }
    this.#last = {
      version: versionOf(info),
      dropped: found.dropped![0] ?? { count: 0, releases: [] },
      chunks,
      images: found.image,
      archives: found.archive,
      claims: found.claim,
    } as Contents;
    return this.#last;
  }

  #infoWith(filter: string) {
    type Reply = StreamInfo & { state: { subjects?: Record<string, number> } };
    return this.#request<Reply>(`$JS.API.STREAM.INFO.${this.name}`, encode({ subjects_filter: filter }));
  }

  #isLive({ at }: { readonly at: number }): boolean {
    return this.#clock.now() - at < IMAGE_STORE_TIMES.claimMs;
  }

  /** A chunk is read back in base64. */
  get #chunkBytes(): number {
    return Math.min(MAX_CHUNK_BYTES, Math.floor(this.#bus.maxPayloadBytes / 2));
  }

  #receiptSubject(receipt: Receipt | 'unpinned', id: string, { metadata }: Node): string {
    return this.#subjects.image(id, `${receipt}.${toToken(metadata.uid ?? '')}`);
  }

  #account(): Promise<AccountInfo | undefined> {
    return readAccount((verb) => this.#request(`$JS.API.${verb}`, new Uint8Array()));
  }

  async #get(query: object): Promise<{ readonly seq: number; readonly data: Uint8Array } | undefined> {
    type Reply = { message: { seq: number; data?: string } };
    const reply = await this.#request<Reply>(`$JS.API.STREAM.MSG.GET.${this.name}`, encode(query));
    return reply && { seq: reply.message.seq, data: Buffer.from(reply.message.data ?? '', 'base64') };
  }

  async #purge(filter: string, upTo?: number): Promise<void> {
    await this.#request(`$JS.API.STREAM.PURGE.${this.name}`, encode({ filter, seq: upTo && upTo + 1 }));
  }

  async #replace(subject: string, value: unknown): Promise<void> {
    const seq = await this.#publish(subject, encode(value));
    if (seq > 1) await this.#purge(subject, seq - 1);
  }

  /** Resolves to its sequence. */
  async #publish(subject: string, data: Uint8Array, expected?: Headers): Promise<number> {
    // Without an ID, the bus would take the acknowledgement for that of a stream that captures a request.
    const headers = { 'Nats-Msg-Id': this.#random.token(22), ...expected };
    const ack = await this.#request<{ seq?: number }>(subject, data, headers);
    if (!ack?.seq) throw new TroupeError('UNAVAILABLE', `stream ${this.name} did not acknowledge a message`);
    return ack.seq;
  }

  /** Undefined if the stream or message does not exist. Waits for a stream that has no leader. */
  #request<T>(subject: string, data: Uint8Array, headers?: Headers): Promise<T | undefined> {
    const policy = { clock: this.#clock, ...ELECTION_RETRIES };
    return retry(policy, undefined, () => this.#attempt<T>(subject, data, headers)).catch(
      (cause: unknown) => {
        // Its details would tell a client that no host has responded.
        throw hasCode(cause, 'UNAVAILABLE')
          ? new TroupeError('UNAVAILABLE', cause.message, { cause })
          : cause;
      },
    );
  }

  async #attempt<T>(subject: string, data: Uint8Array, headers?: Headers): Promise<T | undefined> {
    const reply = await this.#bus.request(subject, data, { timeoutMs: REQUEST_MS, headers });
    const response = decode(reply.data) as (T & { error?: ApiError }) | undefined;
    if (!response?.error) return response;
    const code = response.error.err_code;
    if (code === JS_ERROR.streamNotFound || code === JS_ERROR.messageNotFound) return undefined;
    if (CONFLICTS.includes(code))
      throw new TroupeError('CONFLICT', `other imports keep stream ${this.name} busy`);
    throw fromJetStreamError(new JetStreamError(response.error), `stream ${this.name}`);
  }
}

/** Each has `size` bytes, except the last. */
async function* inChunks(content: AsyncIterable<Uint8Array>, size: number): AsyncGenerator<Uint8Array> {
  let parts: Uint8Array[] = [];
  let length = 0;
  for await (const bytes of content) {
    parts.push(bytes);
    length += bytes.length;
    if (length < size) continue;
    let rest = Buffer.concat(parts);
    for (; rest.length >= size; rest = rest.subarray(size)) yield rest.subarray(0, size);
    [parts, length] = [[rest], rest.length];
  }
  if (length > 0) yield Buffer.concat(parts);
}
