// Reads a complete list by joining its pages. If the snapshot expires between two pages, the list restarts.

import { type BatchForm, formName } from '../messaging/batch-form.ts';
import { decode, HEADER } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import type { Options } from '../messaging/verb-options.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { type ApiRequest, type ApiResponse, callApi, type Requester } from './request.ts';
import type { ObjectList } from './types.ts';

export interface ListResult {
  readonly list: ObjectList;
  readonly warnings: readonly string[];
}

/** Runs the request for each page. It can delay or fail the list. */
export interface PageLimiter {
  readPage<T>(read: () => Promise<T>): Promise<T>;
}

interface Pages<Page> {
  readonly metadata: ObjectList['metadata'];
  readonly pages: readonly Page[];
  readonly warnings: readonly string[];
}

/** As the Kubernetes API sends it, or decoded if the host did not send a batch in the requested form. */
export type BatchPage = Uint8Array | KubeObject[];
export type ListBatches = Pages<BatchPage>;

/**
 * With a `limit`, reads one page. Errors: `GONE` if the requested snapshot has expired, or if one expired in every
 * attempt.
 */
export async function readList(
  requester: Requester,
  id: ActorId,
  options: Options,
  signal?: AbortSignal,
  limiter?: PageLimiter,
): Promise<ListResult> {
  const { metadata, pages, warnings } = await readPages(
    requester,
    { verb: 'list', id },
    options,
    signal,
    limiter,
  );
  const lists = pages.map(({ value }) => value as ObjectList);
  const list =
    lists.length === 1 ? lists[0]! : { ...lists[0]!, metadata, items: lists.flatMap(({ items }) => items) };
  return { list, warnings };
}

/** Like {@link readList}, for a gateway that forwards the objects without decoding them. */
export async function readBatches(
  requester: Requester,
  id: ActorId,
  options: Options,
  form: BatchForm,
  signal?: AbortSignal,
  limiter?: PageLimiter,
): Promise<ListBatches> {
  const { metadata, pages, warnings } = await readPages(
    requester,
    { verb: 'list', id, acceptsBatch: formName(form) || true },
    options,
    signal,
    limiter,
  );
  return { metadata, warnings, pages: pages.map((page) => itemsOf(page, form)) };
}

/** Like {@link readBatches}, but one page, of any size. */
export async function readBatch(
  requester: Requester,
  id: ActorId,
  options: Options,
  form: BatchForm,
): Promise<{ readonly metadata: ObjectList['metadata']; readonly items: BatchPage }> {
  const page = await callApi(requester, { verb: 'list', id, options, acceptsBatch: formName(form) || true });
  return { metadata: metadataOf(page), items: itemsOf(page, form) };
}

/** A host that does not know the form sends an array of whole objects. */
function itemsOf({ batch, headers, value }: ApiResponse, form: BatchForm): BatchPage {
  if (!batch) return (value as ObjectList).items;
  const { form: sent = '' } = JSON.parse(headers[HEADER.batch]!);
  return sent === formName(form) ? batch : (decode(batch) as KubeObject[]);
}

async function readPages(
  requester: Requester,
  request: ApiRequest,
  options: Options,
  signal: AbortSignal | undefined,
  limiter: PageLimiter | undefined,
): Promise<Pages<ApiResponse>> {
  const { labelSelector, fieldSelector } = options;
  const warnings = new Set<string>();
  const read = async (given: Options): Promise<ApiResponse> => {
    if (signal?.aborted) throw new TroupeError('STREAM_BROKEN', 'the list was cancelled');
    const reply = await callApi(requester, { ...request, options: given });
    for (const warning of reply.warnings) warnings.add(warning);
    return reply;
  };
  const page = (given: Options) => limiter?.readPage(() => read(given)) ?? read(given);
  // Not retry(): an expired snapshot is retried on a later page, but not on the first one.
  for (let attempt = 1; ; attempt += 1) {
    const pages = [await page(options)];
    const metadata = metadataOf(pages[0]!);
    let token = metadata?.continue;
    if (!token || Number(options.limit) > 0) return { metadata, pages, warnings: [...warnings] };
    try {
      while (token) {
        pages.push(await page({ labelSelector, fieldSelector, continue: token }));
        token = metadataOf(pages.at(-1)!).continue;
      }
      return { metadata: { resourceVersion: metadata.resourceVersion }, pages, warnings: [...warnings] };
    } catch (error) {
      if (!hasCode(error, 'GONE') || attempt >= CLIENT_LIMITS.listAttempts) throw error;
    }
  }
}

function metadataOf({ batch, headers, value }: ApiResponse): ObjectList['metadata'] {
  if (!batch) return (value as ObjectList).metadata;
  const { form: _form, ...metadata } = JSON.parse(headers[HEADER.batch]!);
  return metadata;
}
