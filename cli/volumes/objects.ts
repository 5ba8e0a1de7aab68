// Reads, and waits for, the objects of a restore.
import { poll } from '../../messaging/retry.ts';
import { type ErrorCode, hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { Session } from '../session.ts';

export const CLAIMS = 'persistentvolumeclaims';
export const VOLUMES = 'persistentvolumes';
export const CONTENTS = 'volumesnapshotcontents';
const POLL_MS = 200;
const STEP_MS = 60_000;

export const pathOf = ({ metadata }: KubeObject): string => `${metadata.namespace}/${metadata.name}`;

export const refusal = (reason: string): TroupeError =>
  new TroupeError('SETUP', `nothing was restored: ${reason}`);

/** True if the volume belongs, or last belonged, to a claim of this name. */
export function isVolumeOf({ spec }: PersistentVolume, { metadata }: VolumeClaim): boolean {
  return spec?.claimRef?.name === metadata.name && spec.claimRef.namespace === metadata.namespace;
}

export function ignoring(...codes: ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
  };
}

export async function find<T extends KubeObject>(session: Session, plural: string, path: string) {
  const client = await session.client();
  return (await client.get(plural, path).catch(ignoring('NOT_FOUND'))) as T | undefined;
}

/** Resolves to the first truthy result of `check`. Fails after a minute plus `extraMs`. */
export async function waitFor<T>(
  session: Session,
  failure: string,
  check: () => Promise<T | undefined>,
  extraMs = 0,
): Promise<T> {
  const { clock, io } = session;
  const result = await poll({ clock, delayMs: POLL_MS, withinMs: STEP_MS + extraMs }, io.signal, check);
  if (result) return result;
  if (io.signal.aborted) throw session.interrupted();
  throw new TroupeError('SETUP', `${failure}; run the command again to continue`);
}
