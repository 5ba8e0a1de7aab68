// The steps of a rotation, as changes to the keyring (decision 65). They write nothing.
import { randomBytes } from 'node:crypto';
import { newSigningSeeds } from '../../messaging/nats/trust.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { apiAuthorityName, apiAuthorityOf, deriveApiAuthority } from '../gateway/certificates.ts';
import { crossSign, newAuthority } from '../nats-server/certificate.ts';
import type { Keyring, KeyringKey, NatsAuthority, Rotated, Stage } from '../nats-server/keyring.ts';
import { AUTHORITY_MS } from '../nats-server/trust-files.ts';

/** A client can be this many rotations behind and still verify the servers. */
const MAX_CHAIN = 4;
const NEXT_STAGE = { retired: 'staged', staged: 'active', active: 'retired' } as const;

export interface StepContext {
  readonly cluster: string;
  readonly now: number;
  /** The NATS servers' authority, if this computer has its key. */
  readonly natsCa: NatsAuthority | undefined;
  /** Troupe runs the NATS servers, so it can restart them with another operator. */
  readonly ownsServers: boolean;
}

type Step = (keyring: Keyring, stage: Stage, context: StepContext & { version: number }) => Promise<Keyring>;

export function stageOf({ rotations }: Pick<Keyring, 'rotations'>, key: KeyringKey): Stage {
  return rotations?.[key]?.stage ?? 'retired';
}

/** Returns the keyring with `key` in its next stage. Errors: `SETUP` if the NATS authority's key is missing. */
export async function advanceKeyring(
  keyring: Keyring,
  key: KeyringKey,
  context: StepContext,
): Promise<Keyring> {
  const stage = NEXT_STAGE[stageOf(keyring, key)];
  const version = (keyring.version ?? 0) + 1;
  const activatedAt = stage === 'active' ? context.now : keyring.rotations?.[key]?.activatedAt;
  // The API's first authority is derived from the operator's seed, and must not change with it.
  const pinned = { ...keyring, apiCa: apiAuthorityOf(keyring) };
  const next = await STEPS[key](pinned, stage, { ...context, version });
  return { ...next, version, rotations: { ...keyring.rotations, [key]: { stage, activatedAt } } };
}

async function step<Key>({ current, standby }: Rotated<Key>, stage: Stage, create: () => Promise<Key>) {
  if (stage === 'staged') return { current, standby: await create() };
  return stage === 'active' ? { current: standby!, standby: current } : { current };
}

const chained = (certificate: string, older: readonly string[] = []) =>
  [certificate, ...older].slice(0, MAX_CHAIN);

const STEPS: Readonly<Record<KeyringKey, Step>> = {
  async 'api-ca'(keyring, stage, { cluster, now, version }) {
    const before = apiAuthorityOf(keyring);
    const apiCa = await step(before, stage, async () => {
      const next = { secret: randomBytes(32).toString('base64url'), id: version };
      const issuer = await deriveApiAuthority(cluster, 'api', before.current, now);
      const subject = await deriveApiAuthority(cluster, 'api', next, now);
      const link = await crossSign(issuer, subject, apiAuthorityName(cluster, 'api', next), now);
      return { ...next, chain: chained(link, before.current.chain) };
    });
    return { ...keyring, apiCa };
  },

  async 'nats-ca'(keyring, stage, { cluster, now, version, natsCa: own }) {
    const before = keyring.natsCa ?? (own && { current: own });
    if (!before)
      throw new TroupeError('SETUP', 'no key holder has the key of the NATS certificate authority');
    const natsCa = await step<NatsAuthority>(before, stage, async () => {
      const name = `troupe ${version} ${cluster}`;
      const next = await newAuthority(name, now, AUTHORITY_MS);
      return {
        ...next,
        chain: chained(await crossSign(before.current, next, name, now), before.current.chain),
      };
    });
    return { ...keyring, natsCa };
  },

  async nats(keyring, stage, { ownsServers }) {
    const { operator, signer, systemSigner } = keyring;
    const before = { current: { operator, signer, systemSigner }, standby: keyring.standby };
    const create = async () => ({ ...newSigningSeeds(), ...(!ownsServers && { operator }) });
    const { current, standby } = await step(before, stage, create);
    const isStrict = stage === 'retired' && ownsServers;
    const operatorIdentity = keyring.operatorIdentity ?? (isStrict ? newSigningSeeds().operator : undefined);
    return { ...keyring, ...current, standby, operatorIdentity };
  },
};
