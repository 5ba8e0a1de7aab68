// Tells the senders of one `Idempotency-Key` apart if `authorize` does not name them.
import { sha256 } from '../../messaging/system/digest.ts';

/** A framework can check these before `authorize` runs. */
const USUAL_HEADERS = ['authorization', 'cookie'];

/** A page's keys are random, and its cookies can change between repeats. */
export const OF_PAGE = 'page';

/** Resolves to the result of `authorize`, and to the names of the headers that it has read by name. */
export async function watchingHeaders<T>(
  { headers }: Request,
  authorize: () => Promise<T>,
): Promise<[result: T, read: string[]]> {
  const read: string[] = [];
  const { get } = headers;
  Reflect.set(headers, 'get', (name: string) => {
    read.push(String(name).toLowerCase());
    return get.call(headers, name);
  });
  try {
    return [await authorize(), read];
  } finally {
    Reflect.deleteProperty(headers, 'get');
  }
}

/** A digest of the headers and the parameters that may identify a user. The request ID is its salt. */
export function credentialsIn(
  { headers }: Request,
  query: URLSearchParams,
  read: readonly string[],
  requestId: string,
): string {
  const names = [...new Set([...USUAL_HEADERS, ...read])].sort();
  const values = names.filter((name) => headers.has(name)).map((name) => [name, headers.get(name)]);
  const parameters = [...query].filter(([name]) => name !== 'until' && name !== 'withinMs');
  return sha256(JSON.stringify([requestId, values, parameters])).slice(0, 32);
}
