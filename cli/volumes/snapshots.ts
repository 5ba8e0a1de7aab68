// `troupe volume snapshots`: prints the snapshots in the repositories, oldest first.
import { TroupeError } from '../../schemas/errors.ts';
import { timestamp } from '../../schemas/time.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';
import { type Catalog, type CatalogEntry, clusterOf, readCatalog, shortId } from './catalog.ts';
import { claimNamed } from './plan.ts';

const HEADER = ['ID', 'CLAIM', 'CLUSTER', 'TIME', 'OBJECT', 'REPOSITORY'];

export async function printSnapshots(session: Session, claims: readonly string[]): Promise<void> {
  const catalogs: Catalog[] = claims.length === 0 ? [await readCatalog(session)] : [];
  for (const name of claims) catalogs.push(await readCatalog(session, await claimNamed(session, name)));
  const { namespace } = session.globals;
  const rows = catalogs
    .flatMap(({ snapshots }) => [...snapshots].reverse())
    .filter(({ claim }) => !namespace || claim?.namespace === namespace)
    .map(rowOf);
  if (rows.length > 0) session.io.stdout.write(alignRows([HEADER, ...rows]));
  const [gap] = catalogs.flatMap(({ gaps }) => gaps);
  if (gap) throw new TroupeError('SETUP', `the list is incomplete, because of ${gap}`);
  if (rows.length === 0) session.warn('No snapshots found.');
}

function rowOf(snapshot: CatalogEntry): string[] {
  const { id, claim, isOwn, takenAt, repository } = snapshot;
  const path = claim ? `${claim.namespace}/${claim.name}` : '<none>';
  return [
    shortId(id),
    path,
    isOwn ? '<this>' : clusterOf(snapshot),
    timestamp(takenAt),
    objectOf(snapshot),
    repository,
  ];
}

function objectOf({ objects: [name], content }: CatalogEntry): string {
  if (name) return `vs/${name}`;
  return content ? `vsc/${content}` : '<none>';
}
