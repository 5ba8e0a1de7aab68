// Reads the objects of a kind that match a selector, in bounded memory.
import { callApi, type Requester } from '../../../client/request.ts';
import { toToken } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { matchesCriteria, parseListCriteria } from '../../resources/index.ts';
import { headersAfter, recordIn } from '../../runtime/index.ts';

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

/** A key that is written during the scan moves to the end of the log, so the scan ends only when it is current. */
async function scanStore({ bucket, requester }: ScanSource, what: Scan, visit: Visit): Promise<void> {
  const { kind, namespace } = what;
  const criteria = parseListCriteria(kind, namespace, { ...what });
  const filter = `${kind.plural}.${namespace ? toToken(namespace) : '*'}.*`;
  const examined = new Set<string>();
  const keys: string[] = [];
  const read = () =>
    inParallel(keys.splice(0), PARALLEL_READS, async (key) => {
      const entry = await bucket.get(key);
      const record = entry && recordIn(entry);
      if (record && matchesCriteria(record, criteria)) visit(record.object);
    });
  for await (const event of headersAfter(bucket, 0, { filter, signal: requester.signal })) {
    if (event.type === 'current' || event.entry.operation !== 'put' || examined.has(event.entry.key))
      continue;
    if (examined.size >= MAX_EXAMINED) examined.clear();
    examined.add(event.entry.key);
    if (keys.push(event.entry.key) >= PAGE) await read();
  }
  requester.signal.throwIfAborted();
  await read();
}
