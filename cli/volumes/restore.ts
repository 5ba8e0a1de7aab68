// `troupe volume restore`: shows the claims with their snapshots, asks, and restores them.
import { humanDuration } from '../../schemas/columns/age.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { confirm, isInteractive } from '../confirm.ts';
import { UsageError } from '../errors.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';
import { findLostClaims, scheduledPodsOf } from './lost-claims.ts';
import { pathOf, refusal } from './objects.ts';
import {
  type ClaimRestore,
  checkClasses,
  type PlannedClaim,
  planClaim,
  planLostClaims,
  type Wanted,
} from './plan.ts';
import { restoreClaims } from './restore-claims.ts';

export interface RestoreFlags {
  readonly node?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

export async function restoreLostClaims(session: Session, flags: RestoreFlags): Promise<void> {
  const { node } = flags;
  const plan = await planLostClaims(session, node);
  if (plan.length === 0 && node !== undefined)
    throw new TroupeError('SETUP', `no claim has lost a volume of ${LOCAL_PATH} on node "${node}"`);
  if (plan.length === 0) return session.print(`no claim has lost a volume of ${LOCAL_PATH}`);
  const restores = await approve(session, plan, flags);
  if (restores.length > 0) {
    await checkStillLost(session, restores, node);
    await restoreClaims(session, restores);
  }
  const left = plan.filter(({ source }) => !source).map(({ claim }) => pathOf(claim));
  if (left.length > 0)
    throw new TroupeError(
      'SETUP',
      `no snapshot was found, so these claims are unchanged: ${left.join(', ')}`,
    );
}

export async function restoreNamedClaims(
  session: Session,
  names: readonly string[],
  wanted: Wanted,
  flags: RestoreFlags,
): Promise<void> {
  const plan: PlannedClaim[] = [];
  for (const name of names) {
    const planned = await planClaim(session, name, wanted);
    const { spec, status } = planned.claim;
    if ('volume' in wanted && status?.phase === 'Bound' && spec?.volumeName === wanted.volume)
      return session.print(`claim ${pathOf(planned.claim)} already has volume ${wanted.volume}`);
    plan.push(planned);
  }
  const restores = await approve(session, plan, flags);
  if (restores.length > 0) await restoreClaims(session, restores);
}

/** Resolves to the restores to carry out. Only a user who is asked can accept a snapshot that may not be the best. */
async function approve(
  session: Session,
  plan: readonly PlannedClaim[],
  { yes, dryRun }: RestoreFlags,
): Promise<ClaimRestore[]> {
  await printPlan(session, plan);
  const risk = plan.flatMap(({ doubt }) => doubt ?? []).join('; ');
  if (risk && yes && !dryRun)
    throw refusal(
      `${risk}. Repair it, name a claim and its --snapshot, or confirm in a terminal without --yes`,
    );
  if (risk) session.warn(`Warning: ${risk}`);
  const restores = plan.filter((one): one is ClaimRestore => one.source !== undefined);
  for (const { claim, source } of restores)
    if (source.snapshot?.isRecorded === false && source.snapshot.claim?.uid === claim.metadata.uid)
      session.warn(
        `Warning: the cluster has no record of snapshot ${source.name}, which may be newer than a restored backup. ` +
          'If a password in its data has changed since that backup, update the Secret',
      );
  await checkClasses(session, restores);
  if (dryRun) return [];
  if (!yes && restores.length > 0) await confirmRestore(session, restores);
  return restores;
}

async function printPlan(session: Session, plan: readonly PlannedClaim[]): Promise<void> {
  const rows = [['CLAIM', 'NODE', isWayBack(plan) ? 'VOLUME' : 'SNAPSHOT', 'AGE', 'PODS TO DELETE']];
  for (const { claim, place, source } of plan) {
    const pods = source && claim.spec?.volumeName ? await scheduledPodsOf(await session.client(), claim) : [];
    const names = pods.map(({ metadata: { name, ownerReferences } }) =>
      ownerReferences?.some(({ controller }) => controller) ? name : `${name} (has no controller)`,
    );
    const age = source?.snapshot
      ? humanDuration(Math.max(0, session.clock.now() - source.snapshot.takenAt))
      : '-';
    rows.push([pathOf(claim), place, source?.name ?? '<none>', age, names.join(', ') || '-']);
  }
  session.io.stdout.write(alignRows(rows));
}

const isWayBack = (plan: readonly PlannedClaim[]) => plan.every(({ source }) => source && !source.snapshot);

async function confirmRestore({ io }: Session, restores: readonly ClaimRestore[]): Promise<void> {
  const sources = isWayBack(restores) ? 'earlier volumes' : 'snapshots';
  const effect = `these claims go back to their ${sources}, and their pods are deleted`;
  if (!isInteractive(io)) throw new UsageError(`${effect}: pass --yes`, 'volume');
  const condition = restores.some(({ isLost }) => isLost) ? ' The lost machines must be off.' : '';
  if (!(await confirm(io, `Warning: ${effect}.${condition} Continue?`)))
    throw new TroupeError('SETUP', 'nothing was restored');
}

/** A node can return while the repositories are read, or while the question is open. */
async function checkStillLost(session: Session, restores: readonly ClaimRestore[], node: string | undefined) {
  const lost = new Set((await findLostClaims(session, node)).map(({ claim }) => claim.spec?.volumeName));
  const back = restores.find(({ claim }) => !lost.has(claim.spec?.volumeName));
  if (back) throw refusal(`claim ${pathOf(back.claim)} is no longer lost`);
}
