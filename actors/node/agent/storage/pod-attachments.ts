// Attaches the claims and inline network volumes of one pod, and publishes them again if their CSIDriver requires it.
import type { Timer } from '../../../../messaging/ports.ts';
import { afterEitherClock, dueOnEitherClock } from '../../../../messaging/wall-clock.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import type { TokenRequest } from '../../../../schemas/service-account.ts';
import type { CsiDriverSpec } from '../../../../schemas/volume/csi-driver.ts';
import { serviceAccountNameOf } from '../../../access/service-account/automount.ts';
import { type NodeVolume, TOKENS_ATTRIBUTE } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import type { PodVolumesOptions } from '../volumes/options.ts';
import { volumeReferences } from '../volumes/sources.ts';
import {
  boundVolume,
  checkVolumeMode,
  claimPath,
  inlineVolumeOf,
  nodeVolumeOf,
  volumeUseOf,
} from './claims.ts';
import { podAttributes, withDriverSettings } from './driver-settings.ts';

/** kubelet republishes at each periodic sync of the pod. */
const REPUBLISH_MS = 60_000;
/** As in kubelet, a token is replaced after 80% of its lifetime. */
const ROTATE_AT = 0.8;

type TokenSettings = NonNullable<CsiDriverSpec['tokenRequests']>[number];

export class PodAttachments {
  private readonly options: PodVolumesOptions;
  /** By the name of the pod's volume. */
  private readonly republishTimers = new Map<string, Timer>();
  private readonly tokens = new Map<string, { status: TokenRequest['status']; isDue(): boolean }>();
  private isStopped = false;

  constructor(options: PodVolumesOptions) {
    this.options = options;
  }

  /** While the cluster is unreachable, the pod keeps the volume that it was granted before. */
  async attach(volume: Volume): Promise<void> {
    const { storage } = this.options.node;
    const path = claimPath(this.options.pod().metadata.uid!, volume);
    const { found, tokens } = await this.read(volume).catch((error: unknown) => {
      const known = hasCode(error, 'UNAVAILABLE', 'TIMEOUT') ? storage.grantedAt(path) : undefined;
      if (!known) throw error;
      return { found: known, tokens: undefined };
    });
    const pod = this.options.pod();
    const { name, namespace = 'default', uid = '' } = pod.metadata;
    checkVolumeMode(pod, volume, found);
    if (this.isStopped) return;
    const attributes = { ...podAttributes(pod, found), ...tokens };
    const use = { ...volumeUseOf(pod, volume), ...(Object.keys(attributes).length > 0 && { attributes }) };
    const isRepublished = found.driverSettings?.requiresRepublish === true;
    await storage.attach({
      pod: { uid, namespace, name },
      volume: found,
      path,
      use: isRepublished && tokens ? { ...use, isRepublished } : use,
    });
    if (isRepublished) this.scheduleRepublish(volume);
  }

  stop(): void {
    this.isStopped = true;
    for (const timer of this.republishTimers.values()) timer.cancel();
  }

  private scheduleRepublish(volume: Volume): void {
    const { node, signal, recordEvent } = this.options;
    this.republishTimers.get(volume.name)?.cancel();
    if (this.isStopped || signal().aborted) return;
    const republish = () =>
      this.attach(volume).catch((error: Error) => {
        const message = `MountVolume.SetUp failed for volume "${volume.name}" : ${error.message}`;
        if (!this.isStopped) recordEvent('Warning', 'FailedMount', message);
        this.scheduleRepublish(volume);
      });
    this.republishTimers.set(
      volume.name,
      afterEitherClock(node.clock, REPUBLISH_MS, () => void republish()),
    );
  }

  private async read(volume: Volume): Promise<{ found: NodeVolume; tokens: Record<string, string> }> {
    const source = inlineVolumeOf(this.options.pod(), volume) ?? (await this.readBoundVolume(volume));
    const driver = source.source.csi?.driver as string | undefined;
    const found = withDriverSettings(source, driver ? await this.readDriver(driver) : undefined);
    const entries = (found.driverSettings?.tokenRequests ?? []).map(
      async (settings) => [settings.audience, await this.token(settings)] as const,
    );
    const text = JSON.stringify(Object.fromEntries(await Promise.all(entries)));
    return { found, tokens: entries.length > 0 ? { [TOKENS_ATTRIBUTE]: text } : {} };
  }

  private async readBoundVolume(volume: Volume): Promise<NodeVolume> {
    const { references } = this.options.node;
    const pod = this.options.pod();
    const [claim] = volumeReferences(pod, volume);
    const name = boundVolume(pod, volume, await references.get(claim!));
    return nodeVolumeOf(name, await references.get({ plural: 'persistentvolumes', namespace: '', name }));
  }

  private async readDriver(name: string): Promise<CsiDriverSpec | undefined> {
    return (await this.options.node.references.get({ plural: 'csidrivers', namespace: '', name }))?.spec;
  }

  private async token({ audience, expirationSeconds }: TokenSettings): Promise<TokenRequest['status']> {
    const { requestToken, clock } = this.options.node;
    if (!requestToken)
      throw new VolumeProblem("the CSIDriver has tokenRequests, but this node's pods get no tokens");
    const key = `${expirationSeconds} ${audience}`;
    const cached = this.tokens.get(key);
    if (cached && !cached.isDue()) return cached.status;
    const { metadata, spec } = this.options.pod();
    const { namespace = 'default', name, uid } = metadata;
    const issued = await requestToken(
      { plural: 'serviceaccounts', namespace, name: serviceAccountNameOf(spec) },
      {
        audiences: audience ? [audience] : [],
        expirationSeconds,
        boundObjectRef: { apiVersion: 'v1', kind: 'Pod', name, uid },
      },
    );
    const isDue = dueOnEitherClock(clock, issued.spec.expirationSeconds! * 1_000 * ROTATE_AT);
    this.tokens.set(key, { status: issued.status, isDue });
    return issued.status;
  }
}
