// The ServiceAccount tokens of one pod's volumes: requested from a host, cached in memory, and rotated.

import type { Timer } from '../../../../messaging/ports.ts';
import { afterEitherClock } from '../../../../messaging/wall-clock.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Volume, VolumeProjection } from '../../../../schemas/pod/volume.ts';
import { DEFAULT_ACCOUNT, ROOT_CA, type TokenRequest } from '../../../../schemas/service-account.ts';
import { PROVISIONAL_VOLUME, serviceAccountNameOf } from '../../../access/service-account/automount.ts';
import { keyIdOf } from '../../../access/service-account/signing-key.ts';
import type { PodVolumesOptions } from './options.ts';
import type { PayloadView } from './payload.ts';

/** As in kubelet, a token is replaced after 80% of its lifetime, or after a day. */
const ROTATE_AT = 0.8;
const MAX_AGE_MS = 86_400_000;
/** Back-off while the account does not exist. */
const RETRY_FIRST_MS = 500;
const RETRY_MAX_MS = 30_000;
const SIMULATED_TOKEN = 'simulated';

type Projection = NonNullable<VolumeProjection['serviceAccountToken']>;

/** A simulated cluster may serve no Kubernetes API, and then has no certificate authority to project. */
export function withSimulatedRootCa(stored: PayloadView['object']): PayloadView['object'] {
  const empty = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: ROOT_CA }, data: { 'ca.crt': '' } };
  return (plural, name) =>
    stored(plural, name) ?? (plural === 'configmaps' && name === ROOT_CA ? empty : undefined);
}

export class PodTokens {
  private readonly options: PodVolumesOptions;
  private readonly onDue: () => void;
  /** By volume and path. An entry without a timer is due. */
  private readonly cache = new Map<string, { token?: string; timer?: Timer }>();
  private failures = 0;
  private isStopped = false;

  constructor(options: PodVolumesOptions, onDue: () => void) {
    this.options = options;
    this.onDue = onDue;
  }

  /**
   * The volume's tokens by path; none while the account does not exist. With `onStale`, it uses the saved tokens if the
   * cluster is unreachable, and calls `onStale`.
   */
  async read(volume: Volume, onStale?: () => void): Promise<ReadonlyMap<string, string>> {
    const tokens = new Map<string, string>();
    const { lastKnown } = this.options;
    for (const [index, { serviceAccountToken: projection }] of (volume.projected?.sources ?? []).entries()) {
      if (!projection) continue;
      const id = { plural: 'tokens', name: `${volume.name}.${index}` } as const;
      let token: string | undefined;
      try {
        token = await this.current(volume, projection);
        await lastKnown.save(id, token, token ?? '');
      } catch (error) {
        if (!onStale) throw error;
        token = await lastKnown.recover<string>(id, error);
        onStale();
      }
      if (token) tokens.set(projection.path, token);
    }
    return tokens;
  }

  stop(): void {
    this.isStopped = true;
    this.options.node.podTokens?.delete(this);
    for (const { timer } of this.cache.values()) timer?.cancel();
  }

  /** Replaces the tokens that another key signed. Returns how many there were. */
  replaceUnlessSignedBy(keyId: string): number {
    const stale = [...this.cache.values()].filter(({ token }) => token && keyIdOf(token) !== keyId);
    for (const entry of stale) {
      entry.timer?.cancel();
      entry.timer = undefined;
    }
    if (stale.length > 0) this.onDue();
    return stale.length;
  }

  private async current(volume: Volume, projection: Projection): Promise<string | undefined> {
    const { clock, requestToken } = this.options.node;
    if (!requestToken) return SIMULATED_TOKEN;
    const key = `${volume.name}/${projection.path}`;
    const entry = this.cache.get(key) ?? {};
    if (entry.timer) return entry.token;
    const issued = await this.request(volume, projection);
    if (this.isStopped) return undefined;
    this.failures = issued ? 0 : this.failures + 1;
    const dueMs = issued
      ? Math.min(issued.spec.expirationSeconds! * 1_000 * ROTATE_AT, MAX_AGE_MS)
      : backOff(this.failures - 1, RETRY_FIRST_MS, RETRY_MAX_MS);
    entry.token = issued?.status.token;
    entry.timer = afterEitherClock(clock, dueMs, () => {
      entry.timer = undefined;
      this.onDue();
    });
    this.cache.set(key, entry);
    this.options.node.podTokens?.add(this);
    return entry.token;
  }

  private async request(
    volume: Volume,
    { audience, expirationSeconds }: Projection,
  ): Promise<TokenRequest | undefined> {
    const { metadata, spec } = this.options.pod();
    const { namespace = 'default', name, uid } = metadata;
    const account = { plural: 'serviceaccounts', namespace, name: serviceAccountNameOf(spec) };
    const boundObjectRef = { apiVersion: 'v1', kind: 'Pod', name, uid };
    try {
      const audiences = audience ? [audience] : [];
      return await this.options.node.requestToken!(account, { audiences, expirationSeconds, boundObjectRef });
    } catch (error) {
      // The default account is missing only for a moment, so the pod waits for it.
      if (hasCode(error, 'NOT_FOUND') && account.name !== DEFAULT_ACCOUNT) return undefined;
      if (hasCode(error, 'FORBIDDEN') && volume.name === PROVISIONAL_VOLUME) return undefined;
      throw error;
    }
  }
}
