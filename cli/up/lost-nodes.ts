// After a restore into an empty store, the Nodes of other machines may never return. Offers to leave them out.
import { defaultStateDirectory } from '../../daemon/context.ts';
import { computerName } from '../../daemon/node/computer-name.ts';
import { contextFlag, directoryFlag, shellWord } from '../../daemon/printed-command.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import type { Backup } from '../../daemon/store/backup-file.ts';
import {
  credentialNames,
  credentialsOfNodes,
  withoutCredentials,
} from '../../daemon/store/lost-credentials.ts';
import { recordOf } from '../../daemon/store/publications.ts';
import { withReadOnlyRepositories } from '../../daemon/store/restored-repositories.ts';
import { nodeKind } from '../../schemas/node.ts';
import { isLocalPathVolume } from '../../schemas/volume/local-path.ts';
import { rotationAdvice } from '../access/rotation-advice.ts';
import { confirm, isInteractive } from '../confirm.ts';
import type { Session } from '../session.ts';

/** A script that runs in a terminal continues after this long. */
export const ANSWER_LIMITS = { withinMs: 30_000 };

export interface LostNodes {
  /** Without the Nodes that the user has agreed to remove, or their credentials. Repositories are read-only. */
  readonly backup: Backup;
  /** The lines to show when the restore has succeeded. */
  readonly summary: readonly string[];
}

export interface OfferFlags {
  readonly directory?: string;
  /** Skips the question, and keeps the Nodes. */
  readonly yes?: boolean;
  /** True for a private nats-server that has issued no credential yet, so none of its own can be revoked. */
  readonly canRevoke?: boolean;
  /** True if the backup has the keys with which the old machines are admitted. */
  readonly hasKeys?: boolean;
  /** True if a program runs all nodes of the cluster itself. */
  readonly isEmbedded?: boolean;
}

export async function offerToRemoveNodes(
  session: Session,
  backup: Backup,
  { directory, yes, canRevoke, hasKeys, isEmbedded }: OfferFlags,
): Promise<LostNodes> {
  const { cluster, records } = backup;
  const own = computerName();
  const others = records.flatMap((stored) => {
    const metadata = stored.key.startsWith(`${nodeKind.plural}.`) && recordOf(stored)?.object.metadata;
    return metadata && !isEmbedded && metadata.name !== own ? [{ ...metadata, key: stored.key }] : [];
  });
  // Only the cluster can run a finalizer.
  const removable = others.filter(({ finalizers }) => !finalizers?.length);
  const names = (nodes: typeof others) =>
    nodes
      .map(({ name }) => shellWord(name))
      .sort()
      .join(' ');
  const intro = `The backup has Nodes other than this machine's (${own})`;
  const question =
    `${intro}: ${names(removable)}\n` +
    'Remove them, so that their pods are replaced? Do so only if their machines are gone.';
  const removed = !yes && removable.length > 0 && (await isConfirmed(session, question)) ? removable : [];
  const keys = new Set(removed.map(({ key }) => key));
  const kept = others.filter(({ key }) => !keys.has(key));
  const summary = removed.length > 0 ? [`removed the Nodes ${names(removed)}`] : [];
  const paths = statePaths(directory ?? defaultStateDirectory(cluster, session.io.env));
  const where = directoryFlag(paths.directory, session.io.env);
  const heldBy = (nodes: typeof others) =>
    credentialsOfNodes(
      backup,
      nodes.map(({ name }) => name),
    );
  const revoked = canRevoke ? heldBy(removed) : [];
  if (revoked.length > 0) summary.push(`revoked the credentials ${credentialNames(revoked).join(' ')}`);
  if (hasKeys && revoked.some(({ signs }) => signs))
    summary.push(...rotationAdvice('A removed member or host', where));
  const location = contextFlag(paths.directory, session.io.env);
  if (kept.length > 0) {
    summary.push(
      `${intro}. If their machines are gone, remove them once the cluster runs:`,
      `  troupe delete node ${names(kept)}${location}`,
    );
  }
  const credentials = credentialNames(heldBy(canRevoke ? kept : others)).join(' ');
  if (credentials)
    summary.push(
      'Once the cluster runs, revoke the credentials of the machines that are gone:',
      `  troupe credential revoke ${credentials}${where}`,
    );
  if (hasLocalVolumes(backup))
    summary.push(
      'The backup has no data of volumes. Once the cluster runs, restore that from their snapshots:',
      `  troupe volume restore${location}`,
    );
  const left = { ...backup, records: records.filter(({ key }) => !keys.has(key)) };
  const guarded = withReadOnlyRepositories(left);
  if (guarded !== left)
    summary.push(
      'New snapshots of local volumes fail, and none is deleted. If the original cluster is gone, allow both:',
      `  troupe annotate volumesnapshotclasses --all troupe.dev/read-only-${location}`,
    );
  return { backup: withoutCredentials(guarded, revoked, session.clock.now()), summary };
}

function hasLocalVolumes({ records }: Backup): boolean {
  return records.some((stored) => {
    const volume = stored.key.startsWith('persistentvolumes.') && recordOf(stored)?.object;
    return volume && isLocalPathVolume(volume);
  });
}

async function isConfirmed(session: Session, question: string): Promise<boolean> {
  const { io, clock } = session;
  if (!isInteractive(io)) return false;
  const expired = new AbortController();
  const timer = clock.after(ANSWER_LIMITS.withinMs, () => expired.abort());
  const signal = AbortSignal.any([io.signal, expired.signal]);
  const isYes = await confirm({ ...io, signal }, question).finally(() => timer.cancel());
  if (io.signal.aborted) throw session.interrupted();
  if (expired.signal.aborted) io.stderr.write('no answer\n');
  return isYes;
}
