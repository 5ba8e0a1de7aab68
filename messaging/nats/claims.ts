// Pushes updated account JWTs to the NATS servers. The servers disconnect revoked users, store the JWTs, and pass them
// on to servers that are currently offline.
import { TroupeError } from '../../schemas/errors.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';
import { requestFromAll } from './scatter-gather.ts';

const UPDATE = '$SYS.REQ.CLAIMS.UPDATE';
/** How long to wait for replies if some known server has not responded. */
const REPLY_TIMEOUT_MS = 2_000;

interface UpdateReply {
  readonly server?: { readonly name?: string };
  readonly data?: { readonly code?: number };
  readonly error?: { readonly description?: string };
}

/**
 * Requires a system account user. Resolves to the names of the servers that accepted all the JWTs.
 * Errors: connection errors; `UNAVAILABLE` if no server accepts one of the JWTs.
 */
export async function pushAccountClaims(
  options: NatsOptions,
  accountJwts: readonly string[],
): Promise<readonly string[]> {
  const link = await openLink(options);
  try {
    let all: readonly string[] | undefined;
    for (const jwt of accountJwts) {
      const names = await pushClaims(link, jwt);
      all = all?.filter((name) => names.includes(name)) ?? names;
    }
    return all ?? [];
  } finally {
    await link.close();
  }
}

async function pushClaims(link: Link, accountJwt: string): Promise<readonly string[]> {
  const names: string[] = [];
  let reason = 'no server responded';
  const serverCount = new Set(link.connection.info?.connect_urls).size || 1;
  await requestFromAll(link, { subject: UPDATE, body: accountJwt, withinMs: REPLY_TIMEOUT_MS }, (reply) => {
    const { server, data, error } = reply as UpdateReply;
    if (data?.code === 200) names.push(server?.name ?? '');
    else reason = error?.description ?? reason;
    return names.length >= serverCount;
  });
  if (names.length > 0) return names.sort();
  throw new TroupeError('UNAVAILABLE', `the NATS servers did not accept the revocation list: ${reason}`);
}
