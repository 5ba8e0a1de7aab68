// Pushes updated account JWTs to the NATS servers. The servers disconnect revoked users, store the JWTs, and pass them
// on to servers that are currently offline.
import { TroupeError } from '../../schemas/errors.ts';
import { askEach } from './every-server.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';

const UPDATE = '$SYS.REQ.CLAIMS.UPDATE';
/** How long to wait for replies if some known server has not responded. */
const ANSWERS_MS = 2_000;

interface Answer {
  readonly server?: { readonly name?: string };
  readonly data?: { readonly code?: number };
  readonly error?: { readonly description?: string };
}

/**
 * Requires a system account user. Resolves to the names of the servers that accepted all the JWTs.
 * Errors: connection errors; `UNAVAILABLE` if no server accepts one of the JWTs.
 */
export async function spreadClaims(
  options: NatsOptions,
  accountJwts: readonly string[],
): Promise<readonly string[]> {
  const link = await openLink(options);
  try {
    let all: readonly string[] | undefined;
    for (const jwt of accountJwts) {
      const names = await spread(link, jwt);
      all = all?.filter((name) => names.includes(name)) ?? names;
    }
    return all ?? [];
  } finally {
    await link.close();
  }
}

async function spread(link: Link, accountJwt: string): Promise<readonly string[]> {
  const names: string[] = [];
  let refusal = 'no server responded';
  const known = new Set(link.connection.info?.connect_urls).size || 1;
  await askEach(link, { subject: UPDATE, body: accountJwt, withinMs: ANSWERS_MS }, (answer) => {
    const { server, data, error } = answer as Answer;
    if (data?.code === 200) names.push(server?.name ?? '');
    else refusal = error?.description ?? refusal;
    return names.length >= known;
  });
  if (names.length > 0) return names.sort();
  throw new TroupeError('UNAVAILABLE', `the NATS servers did not accept the revocation list: ${refusal}`);
}
