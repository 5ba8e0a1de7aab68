// Sends the kept images to the nodes that lack them, first those that their pods name. Each host serves the nodes whose
// actors it runs. A node lacks an image if it has no receipt for it, or says that it no longer has the name.
// Also tells the nodes to unpin the releases that the cluster has dropped.
import type { Host } from '../../actors/resources/index.ts';
import {
  NODES_AT_ONCE,
  type NodeParts,
  type OpenImport,
  partsOnNode,
  runsOn,
  wrongArchitecture,
} from '../../client/images/nodes.ts';
import { backgroundOf } from '../../messaging/background-clock.ts';
import { encode } from '../../messaging/envelope.ts';
import { keyOf as actorKey } from '../../messaging/identity.ts';
import { type FailedAttempt, retry } from '../../messaging/retry.ts';
import { openStream, STREAM_CHANNELS } from '../../messaging/stream/index.ts';
import { backOff } from '../../schemas/back-off.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { ImportRequest } from '../../schemas/protocols/node.ts';
import { type Catalog, imagesFor, type KeptImage, namesToUnpin } from './catalog.ts';
import { computerOf, type ImageStore } from './store.ts';
import { transfer } from './transfer.ts';
import { awaitedImages, podsNaming } from './usage.ts';

/**
 * A round serves the nodes that have not seen the current catalog, or have a retry due. A node is also served when it
 * becomes ready, when its labels or images change, and when a pod lacks an image.
 */
export const DELIVERY_TIMES = { roundMs: 30_000 };
const FIRST_RETRY_MS = 15_000;
const MAX_RETRY_MS = 3_600_000;
/** For a node that is busy with other imports, and briefly for one whose agent is starting. */
const OPEN_RETRIES = {
  delayMs: 500,
  withinMs: 120_000,
  retryIf: (error: unknown, { attempt }: FailedAttempt) =>
    hasCode(error, 'TOO_MANY_REQUESTS') || (hasCode(error, 'UNAVAILABLE') && attempt < 10),
};

/** What this host knows of one image on one node. */
interface Delivery {
  hasReceipt?: boolean;
  /** Since the node last had the image. */
  attempts: number;
  /** Monotonic. */
  retryAt: number;
  /** Set while the node lacks the image, and must wait for `retryAt`. */
  dueAt?: number;
}

interface NodeState {
  /** Changes when the node may have been erased. */
  readonly life: string;
  deliveries: Map<string, Delivery>;
  /** Nothing is to be done while the catalog has this version, until this monotonic time. */
  settled?: { readonly version: string; readonly until: number };
}

const readyOf = ({ status }: Node) => findCondition(status?.conditions, 'Ready');
const keyOf = ({ id, name }: KeptImage): string => `${id} ${name}`;

export function nodeOpener(
  { world, subjects }: Host,
  signal: AbortSignal,
  more?: Partial<ImportRequest>,
): OpenImport {
  const { bus, clock } = world;
  const { up: outgoing, down: incoming } = STREAM_CHANNELS.import;
  return async (node, request) => {
    const { name } = node.metadata;
    if (readyOf(node)?.status === 'Unknown')
      throw new TroupeError('BAD_REQUEST', `node "${name}" is unreachable`);
    const message = { subject: subjects.node(name, 'import'), data: encode({ ...request, ...more }) };
    return retry({ clock, ...OPEN_RETRIES }, signal, () =>
      openStream({ bus, clock, ...message, incoming, outgoing, peer: 'the node', signal }),
    );
  };
}

export class ImageDelivery {
  readonly #host: Host;
  readonly #store: ImageStore;
  readonly #open: OpenImport;
  readonly #states = new Map<string, NodeState>();
  readonly #due = new Set<string>();
  readonly #busy = new Set<string>();
  #keptNames = new Set<string>();
  /** The last one logged, by node. */
  readonly #problems = new Map<string | undefined, string>();
  #isDenied = false;

  constructor(host: Host, store: ImageStore) {
    this.#host = host;
    this.#store = store;
    this.#open = nodeOpener(host, host.stopped);
  }

  /** Runs until the host stops, or NATS denies it the stream. */
  async run(): Promise<void> {
    const { view, stopped, world } = this.#host;
    const summary = (node: Node | undefined) =>
      node && JSON.stringify([lifeOf(node), node.metadata.labels, node.status?.images?.length]);
    view.onChange(
      ({ before, now }) => {
        const node = now?.record.object;
        if (node && summary(node) !== summary(before?.record.object)) this.#schedule([node.metadata.name]);
      },
      ['nodes'],
    );
    view.onChange(
      ({ now }) => {
        const pod = this.#keptNames.size > 0 ? now?.record.object : undefined;
        if (pod && awaitedImages(pod).some((name) => this.#keptNames.has(name)))
          this.#schedule([pod.spec?.nodeName ?? '']);
      },
      ['pods'],
    );
    // Not retry(): it also repeats after a success.
    while (!stopped.aborted && !this.#isDenied) {
      const names = new Set([...view.all('nodes')].map(({ record }) => record.object.metadata.name));
      for (const known of [this.#states, this.#problems])
        for (const name of known.keys()) if (name && !names.has(name)) known.delete(name);
      const catalog = names.size > 0 && (await this.#store.catalog().catch((error) => this.#report(error)));
      if (catalog) this.#problems.delete(undefined);
      if (catalog && catalog.images.length + catalog.dropped.count > 0)
        this.#schedule([...names].filter((name) => !this.#isSettled(name, catalog)));
      await backgroundOf(world.clock).sleep(DELIVERY_TIMES.roundMs, stopped);
    }
  }

  #isSettled(name: string, { version }: Catalog): boolean {
    const settled = this.#states.get(name)?.settled;
    return settled?.version === version && this.#host.world.clock.monotonic() < settled.until;
  }

  #schedule(names: Iterable<string>): void {
    if (this.#host.stopped.aborted || this.#isDenied) return;
    for (const name of names) this.#due.add(name);
    for (const name of this.#due) {
      if (this.#busy.size >= NODES_AT_ONCE) return;
      if (this.#busy.has(name)) continue;
      this.#due.delete(name);
      this.#busy.add(name);
      void this.#serve(name)
        .then(
          () => this.#problems.delete(name),
          (error: unknown) => this.#report(error, name),
        )
        .finally(() => {
          this.#busy.delete(name);
          this.#schedule([]);
        });
    }
  }

  #report(error: unknown, node?: string): undefined {
    const { message } = error as Error;
    // NATS logs each request that it denies.
    this.#isDenied = hasCode(error, 'FORBIDDEN');
    if (message !== this.#problems.get(node) && !this.#host.stopped.aborted)
      this.#host.world.trace.log(this.#isDenied ? 'info' : 'warn', 'cannot deliver kept images', {
        message,
        node,
      });
    this.#problems.set(node, message);
  }

  /** Sends one image, and then comes again, because a pod may now wait for another. */
  async #serve(name: string): Promise<void> {
    const { view } = this.#host;
    delete this.#states.get(name)?.settled;
    const node = view.get(actorKey({ plural: 'nodes', namespace: '', name }))?.record.object as
      | Node
      | undefined;
    if (
      !node ||
      readyOf(node)?.status !== 'True' ||
      !this.#host.owns({ plural: 'nodes', namespace: '', name })
    )
      return;
    const catalog = await this.#store.catalog();
    this.#keptNames = new Set(catalog.images.map((image) => image.name));
    const images = imagesFor(catalog, node);
    const state = this.#stateOf(node, images);
    const next = await this.#nextImage(node, images, state, await this.#askNode(node, images, catalog));
    if (!next) {
      const retries = [...state.deliveries.values()].map(({ dueAt = Infinity }) => dueAt);
      state.settled = { version: catalog.version, until: Math.min(...retries) };
      return;
    }
    const together = images.filter(({ id }) => id === next.id);
    await this.#deliver(node, together, state);
    this.#due.add(name);
  }

  #stateOf(node: Node, images: readonly KeptImage[]): NodeState {
    const life = lifeOf(node);
    const before = this.#states.get(node.metadata.name);
    const known = (key: string) => (before?.life === life ? before.deliveries.get(key) : undefined);
    const deliveries = new Map(
      images.map(keyOf).map((key) => [key, known(key) ?? { attempts: 0, retryAt: 0 }]),
    );
    const state = { life, deliveries };
    this.#states.set(node.metadata.name, state);
    return state;
  }

  /** Unpins the dropped releases, and resolves to what the node has. */
  async #askNode(node: Node, images: readonly KeptImage[], catalog: Catalog): Promise<NodeParts> {
    const { count } = catalog.dropped;
    const told = count > 0 ? await this.#store.unpinnedCount(node) : 0;
    const unpin = namesToUnpin(catalog, node, told);
    if (images.length === 0 && !unpin?.length) return {};
    const find = { names: images.map(({ name }) => name), layers: [] };
    const parts = await partsOnNode(this.#open, node, find, unpin);
    if (unpin && parts.found && told < count) await this.#store.setUnpinnedCount(node, count);
    return parts;
  }

  async #nextImage(
    node: Node,
    images: readonly KeptImage[],
    state: NodeState,
    { found, pauseImage }: NodeParts,
  ): Promise<KeptImage | undefined> {
    const { view, world } = this.#host;
    const present = found && new Set(found.names);
    const receipts = images.length > 0 ? await this.#store.idsWithReceipt(node) : new Set();
    const ranked = images.map((image) => {
      const pods = podsNaming(view, image.name, node.metadata.name);
      return {
        image,
        isNeeded: pods.length > 0 || image.name === pauseImage,
        isAwaited: pods.some((pod) => awaitedImages(pod).includes(image.name)),
      };
    });
    ranked.sort((a, b) => Number(b.isNeeded) - Number(a.isNeeded) || b.image.order - a.image.order);
    for (const { image, isNeeded, isAwaited } of ranked) {
      const delivery = state.deliveries.get(keyOf(image))!;
      delivery.dueAt = undefined;
      delivery.hasReceipt =
        receipts.has(image.id) &&
        (delivery.hasReceipt || (await this.#store.hasReceipt('node', image, node)));
      const isAbsent = present ? !present.has(image.name) : isAwaited;
      if (delivery.hasReceipt && !isAbsent) {
        if (present) Object.assign(delivery, { attempts: 0, retryAt: 0 });
      } else if (world.clock.monotonic() >= delivery.retryAt) {
        if (isNeeded || !(await this.#store.hasReceipt('removed', image, node))) return image;
      } else delivery.dueAt = delivery.retryAt;
    }
    return undefined;
  }

  /** The images have the same ID. */
  async #deliver(node: Node, images: readonly KeptImage[], { deliveries }: NodeState): Promise<void> {
    const { world, stopped } = this.#host;
    const names = images.map(({ name }) => name);
    const sent = await this.#send(node, images).catch((error: Error) => error);
    if (stopped.aborted) return;
    for (const delivery of images.map((image) => deliveries.get(keyOf(image))!)) {
      delivery.retryAt = world.clock.monotonic() + backOff(delivery.attempts, FIRST_RETRY_MS, MAX_RETRY_MS);
      delivery.attempts += 1;
    }
    if (sent instanceof Error) {
      const advice = hasCode(sent, 'GONE') ? '. Run "troupe image import" again' : '';
      const message = `Failed to import ${names.join(', ')}: ${sent.message}${advice}`;
      return this.#record(node, 'Warning', 'ImageImportFailed', message);
    }
    if (sent.length === 0) return;
    this.#record(node, 'Normal', 'ImageImported', `Imported ${sent.map(({ name }) => name).join(', ')}`);
    await this.#store.addReceipt('node', sent[0]!, node);
  }

  async #send(node: Node, images: readonly KeptImage[]): Promise<readonly KeptImage[]> {
    for (const { name, architectures, problem } of images) {
      if (!architectures.some((one) => runsOn(one, node))) throw wrongArchitecture(name, architectures, node);
      if (problem) throw new TroupeError('GONE', problem);
    }
    return transfer(this.#store, this.#open, node, images);
  }

  #record(
    { metadata: { name, uid = '' } }: Node,
    type: 'Normal' | 'Warning',
    reason: string,
    message: string,
  ): void {
    this.#host.recorder.record(
      { apiVersion: 'v1', kind: 'Node', namespace: '', name, uid },
      { type, reason, message },
    );
  }
}

function lifeOf(node: Node): string {
  const { status, lastTransitionTime } = readyOf(node) ?? {};
  return String([node.metadata.uid, computerOf(node), status, lastTransitionTime]);
}
