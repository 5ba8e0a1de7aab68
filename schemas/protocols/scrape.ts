// A node's request to check the caller of its metrics port.
import * as t from 'io-ts';

/** Asks whether the bearer token may `get` this subresource of the node that sends the request. */
export const ScrapeAccess = t.type(
  { token: t.string, subresource: t.union([t.literal('metrics'), t.literal('stats')]) },
  'ScrapeAccess',
);
export type ScrapeAccess = t.TypeOf<typeof ScrapeAccess>;
