// Lists the snapshots of a restic repository. A node reads it, and answers through temporary VolumeSnapshotContents.
import { TroupeError } from '../../schemas/errors.ts';
import { formatHandle, noSnapshotMessage } from '../../schemas/volume/restic.ts';
import {
  LIST_SELECTOR,
  LISTING,
  type ListingPage,
  originOf,
  type SnapshotOrigin,
} from '../../schemas/volume/snapshot-tags.ts';
import type { Session } from '../session.ts';
import { lookUp, type Repository } from './import-snapshot.ts';

export interface ListedSnapshot extends SnapshotOrigin {
  readonly id: string;
  readonly handle: string;
  /** Epoch milliseconds. */
  readonly takenAt: number;
}

export interface RepositoryListing extends Pick<ListingPage, 'unreadable' | 'damage' | 'clusterUid'> {
  /** Newest first. */
  readonly snapshots: readonly ListedSnapshot[];
}

/** Errors: SETUP if the repository cannot be read, UNSUPPORTED if a host or node of 0.7 gets the request. */
export async function listRepository(
  session: Session,
  source: Repository,
  claim?: { readonly namespace?: string; readonly name: string },
): Promise<RepositoryListing> {
  const snapshots: ListedSnapshot[] = [];
  const unreadable = new Set<string>();
  const filter = claim ? `/${claim.namespace}/${claim.name}` : '';
  let page: ListingPage;
  do {
    page = await readPage(session, source, `${LIST_SELECTOR}${snapshots.at(-1)?.id ?? '0'}${filter}`);
    for (const { id, takenAt, tags } of page.snapshots)
      snapshots.push({ id, takenAt, handle: formatHandle(source.repository, id), ...originOf(tags) });
    for (const id of page.unreadable) unreadable.add(id);
  } while (page.hasMore);
  snapshots.sort((left, right) => right.takenAt - left.takenAt);
  return { snapshots, unreadable: [...unreadable], damage: page.damage, clusterUid: page.clusterUid };
}

async function readPage(
  session: Session,
  { repository, secret }: Repository,
  selector: string,
): Promise<ListingPage> {
  const answered = await lookUp(session, { repository, secret }, selector);
  const text = answered.metadata.annotations?.[LISTING];
  if (text !== undefined) return JSON.parse(text);
  const cause = answered.status?.error?.message;
  if (cause && !cause.includes(noSnapshotMessage(repository, selector)))
    throw new TroupeError('SETUP', cause);
  throw new TroupeError('UNSUPPORTED', 'listing a repository needs 0.8 on every host and node');
}
