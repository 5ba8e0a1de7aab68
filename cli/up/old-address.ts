// After `--listen` or `--api-listen` has changed, names what was issued with the previous address.

import { clientOf } from '../../client/index.ts';
import { listTokens } from '../../daemon/join/tokens.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import { UserCredentials } from '../../daemon/signing/user-credentials.ts';
import type { ClusterPlan, StateDirectory } from '../../daemon/state/state-directory.ts';
import { hostPort, readSavedSettings, serverPaths } from '../../messaging/nats-server/configuration.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { orElse } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import { asAdministrator } from '../join/administrator.ts';
import type { Session } from '../session.ts';

const MAX_NAMED = 20;

/** The address of the private nats-server, if it has ever run. */
export function natsAddress({ nats }: StateDirectory): string | undefined {
  const saved = orElse(undefined, () => readSavedSettings(serverPaths(nats)));
  return saved && hostPort(saved.host, saved.port);
}

function listed(what: string, names: readonly string[]): string[] {
  const more = names.length > MAX_NAMED ? `, and ${names.length - MAX_NAMED} more` : '';
  return names.length === 0 ? [] : [`\n  ${what}: ${names.slice(0, MAX_NAMED).join(', ')}${more}`];
}

/** `before` and `oldNats` are from before the start. Resolves to warnings, and never rejects. */
export async function oldAddressWarnings(
  session: Session,
  { paths, plan }: { readonly paths: StateDirectory; readonly plan: ClusterPlan },
  before: ClusterPlan | undefined,
  oldNats: string | undefined,
): Promise<string[]> {
  if (!before || before.joined) return [];
  const hasNatsMoved = oldNats !== undefined && oldNats !== natsAddress(paths);
  const hasApiMoved = !sameJson(before.apiListen, plan.apiListen);
  if (!hasNatsMoved && !hasApiMoved) return [];
  const { credentials, kubeconfigs, tokens, nodes } = await issued(session, paths, plan);
  const location = directoryFlag(paths.directory, session.io.env);
  const nats = [
    `NATS has moved from ${oldNats} to ${natsAddress(paths)}. What was issued earlier names the old address: ` +
      `run "troupe nats context${location}" again, and replace any copy of context.json`,
    ...listed('credentials to create again', credentials),
    ...listed('join tokens to create again', tokens),
    ...listed('nodes that must join again, unless they still reach the old address', nodes),
  ];
  const api = [
    `the Kubernetes API has moved. Copies of ${paths.kubeconfig} name the old address`,
    ...listed('so do the kubeconfigs of these credentials', kubeconfigs),
  ];
  return [...(hasNatsMoved ? [nats.join('')] : []), ...(hasApiMoved ? [api.join('')] : [])];
}

async function issued(session: Session, { directory }: StateDirectory, { cluster, node }: ClusterPlan) {
  const found = { credentials: [], kubeconfigs: [], tokens: [], nodes: [] } as Record<
    'credentials' | 'kubeconfigs' | 'tokens' | 'nodes',
    string[]
  >;
  await asAdministrator(session, directory, 'troupe up', async (connected) => {
    const { world } = connected;
    const isCurrent = ({ expiresAt }: { expiresAt: number }) => expiresAt > world.clock.now();
    for (const one of await new UserCredentials(connected).list()) {
      if (one.isRevoked || !isCurrent(one)) continue;
      if (one.publicKey) found.credentials.push(`${one.id} (${one.username})`);
      if (one.tokenHash) found.kubeconfigs.push(`${one.id} (${one.username})`);
    }
    const tokens = await listTokens(await world.store.bucket(bucketsOf(cluster).objects));
    found.tokens = tokens.filter(isCurrent).map(({ id }) => id);
    await using client = clientOf({ ...world, cluster });
    const { items } = await client.list('nodes');
    found.nodes = items.map(({ metadata }) => metadata.name!).filter((name) => name !== node);
  }).catch(({ message }: Error) => session.warn(`WARNING: cannot list the issued credentials: ${message}`));
  return found;
}
