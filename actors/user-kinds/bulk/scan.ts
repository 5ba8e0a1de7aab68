// Reads the objects of a kind that match a selector, in bounded memory.
import { callApi, type Requester } from '../../../client/request.ts';
import { toToken } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket, Entry } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { matchesCriteria, parseListCriteria } from '../../resources/index.ts';
import { headersAfter, recordIn, untilCurrent } from '../../runtime/index.ts';

const PAGE = 500;
const PARALLEL_READS = 16;
/** A scan remembers this many keys, so that it reads a busy actor only once. */
const MAX_EXAMINED = 100_000;

export interface Scan {
  readonly kind: Kind;
  readonly namespace: string;
  readonly labelSelector?: string;
  readonly fieldSelector?: string;
}

export interface ScanSource {
  readonly requester: Requester;
  readonly bucket: Bucket;
}

type Visit = (object: KubeObject) => void;

/**
 * Visits every object that matches throughout the call, some of them twice. A list can use the index, but its snapshot
 * expires if the kind is busy. The scan then reads the whole kind from the store.
 */
export async function scan(source: ScanSource, what: Scan, visit: Visit): Promise<void> {
  try {
    await scanList(source, what, visit);
  } catch (error) {
    if (!hasCode(error, 'GONE')) throw error;
    await scanStore(source, what, visit);
  }
}

async function scanList({ requester }: ScanSource, what: Scan, visit: Visit): Promise<void> {
  const { kind, namespace, labelSelector, fieldSelector } = what;
  const id = { plural: kind.plural, namespace, name: '' };
  let token: string | undefined;
  do {
    const options = { labelSelector, fieldSelector, limit: PAGE, continue: token };
    const { value } = await callApi(requester, { verb: 'list', id, options });
    const page = value as { items: KubeObject[]; metadata: { continue?: string } };
    for (const item of page.items) visit(item);
    token = page.metadata.continue;
  } while (token);
}

async function scanStore(source: ScanSource, what: Scan, visit: Visit): Promise<void> {
  const criteria = parseListCriteria(what.kind, what.namespace, { ...what });
  const examined = new Set<string>();
  const keys: string[] = [];
  const read = () =>
    inParallel(keys.splice(0), PARALLEL_READS, async (key) => {
      const entry = await source.bucket.get(key);
      const record = entry && recordIn(entry);
      if (record && matchesCriteria(record, criteria)) visit(record.object);
    });
  await scanHeaders(source, what, ({ key, operation }) => {
    if (operation !== 'put' || examined.has(key)) return;
    if (examined.size >= MAX_EXAMINED) examined.clear();
    examined.add(key);
    return keys.push(key) >= PAGE && read();
  });
  await read();
}

/**
 * Visits the retained writes of a kind in their order, without their values. A key that is written meanwhile moves to
 * the end of the log, so the scan ends only when it is current.
 */
export async function scanHeaders(
  { bucket, requester: { signal } }: ScanSource,
  { kind, namespace }: Pick<Scan, 'kind' | 'namespace'>,
  visit: (entry: Entry) => unknown,
): Promise<void> {
  const filter = `${kind.plural}.${namespace ? toToken(namespace) : '*'}.*`;
  await untilCurrent(headersAfter(bucket, 0, { filter, signal }), visit);
}
