// A client's requests for the images that a cluster keeps. A host serves them, and sends the images to the nodes.
import { createInterface } from 'node:readline';
import { Readable } from 'node:stream';
import { fromStatus, hasCode, isStatus, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { IMAGES_VERB, type ImagesRemoval, type ImagesReport } from '../../schemas/protocols/images.ts';
import type { Client } from '../client.ts';
import { openApiStream } from '../streams.ts';
import {
  checkRemoval,
  type OpenImport,
  onEachNode,
  type ReadBlobs,
  removeFromNode,
  writeAll,
} from './nodes.ts';
import { tarOf } from './tar.ts';

export interface ImageCaller {
  readonly client: Client;
  readonly signal: AbortSignal;
  /** Receives the names that a node has imported or removed, or why it has not. */
  onNode(node: string, outcome: readonly string[] | Error): void;
  /** Receives the names that the cluster no longer keeps. */
  onDropped(names: readonly string[]): void;
}

/** Errors: the host's; `UNSUPPORTED` if the cluster keeps no images. */
export async function requestImages(
  { client, signal }: Pick<ImageCaller, 'client' | 'signal'>,
  operation: 'import' | 'remove' | 'list',
  body: object,
  onReport: (report: ImagesReport) => void,
  read?: ReadBlobs,
): Promise<void> {
  const { requester } = client.raw;
  const id = { plural: operation, namespace: '', name: '' };
  const open = () => openApiStream({ ...requester, requestTimeoutMs: 0 }, IMAGES_VERB, id, body, signal);
  const stream = await open().catch(async (error: unknown) => {
    if (!hasCode(error, 'UNAVAILABLE')) throw error;
    // Waits for a host, so that silence then means that none serves the request.
    await client.get('namespaces', 'default').catch((other: unknown) => {
      if (!hasCode(other, 'FORBIDDEN', 'NOT_FOUND')) throw other;
    });
    return open().catch((cause: unknown) => {
      if (!hasCode(cause, 'UNAVAILABLE') || !cause.details.noResponders) throw cause;
      throw new TroupeError(
        'UNSUPPORTED',
        'no host keeps images: those of startCluster and of older releases do not',
      );
    });
  });
  async function* files(digests: readonly string[]) {
    for await (const blob of read!(new Set(digests))) yield { ...blob, name: blob.digest };
  }
  try {
    for await (const line of createInterface({ input: Readable.from(stream.read('reports')) })) {
      const report = JSON.parse(line) as ImagesReport;
      if ('needs' in report) await writeAll(stream, 'blobs', tarOf(files(report.needs)));
      else onReport(report);
    }
    await stream.done;
    signal.throwIfAborted();
  } finally {
    stream.cancel();
  }
}

export function reportTo(caller: ImageCaller): (report: ImagesReport) => void {
  return (report) => {
    if ('dropped' in report) caller.onDropped(report.dropped);
    else if ('names' in report) caller.onNode(report.node, report.names);
    else if ('failure' in report && isStatus(report.failure))
      caller.onNode(report.node, fromStatus(report.failure));
  };
}

/** Acts on the nodes without a host's help, which needs an administrator's credentials. */
export async function onNodesDirectly(
  caller: ImageCaller,
  { selector, nodes: names }: Omit<ImagesRemoval, 'names'>,
  work: (open: OpenImport, node: Node) => Promise<readonly string[]>,
): Promise<void> {
  const { client, signal } = caller;
  const nodes: Node[] = names
    ? await Promise.all(names.map((name) => client.get('nodes', name)))
    : (await client.list('nodes', { labelSelector: selector })).items;
  if (nodes.length === 0) throw noNodes(selector);
  const open: OpenImport = ({ metadata: { name } }, request) =>
    openApiStream(client.raw.requester, 'import', { plural: 'nodes', namespace: '', name }, request, signal);
  await onEachNode(
    nodes,
    signal,
    (node) => work(open, node),
    (node, outcome) => caller.onNode(node.metadata.name, outcome),
  );
}

export const noNodes = (selector: string | undefined): TroupeError =>
  selector === undefined
    ? new TroupeError('UNAVAILABLE', 'the cluster has no nodes')
    : new TroupeError('BAD_REQUEST', 'no node matches the selector');

export async function removeImages(caller: ImageCaller, request: ImagesRemoval): Promise<void> {
  await requestImages(caller, 'remove', request, reportTo(caller)).catch(async (error: unknown) => {
    if (!hasCode(error, 'UNSUPPORTED')) throw error;
    let isRefused = false;
    const onNode: ImageCaller['onNode'] = (node, outcome) => {
      isRefused ||= outcome instanceof Error;
      caller.onNode(node, outcome);
    };
    await onNodesDirectly({ ...caller, onNode }, request, (open, node) =>
      checkRemoval(open, node, request.names),
    );
    if (!isRefused)
      await onNodesDirectly(caller, request, (open, node) => removeFromNode(open, node, request.names));
  });
}
