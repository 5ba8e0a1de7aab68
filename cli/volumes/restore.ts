// `troupe volume restore`: shows the claims with their snapshots, asks, and restores them.
import { humanDuration } from '../../schemas/columns/age.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import { requireConsent } from '../confirm.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';
import { consumersAhead, describeAhead, warnOfDeleted, warnOfUndeclared } from './consumers.ts';
import { findLostClaims, scheduledPodsOf } from './lost-claims.ts';
import { pathOf, refusal } from './objects.ts';
import {
  type ClaimRestore,
  checkClasses,
  checkNamespaces,
  type PlannedClaim,
  planClaim,
  planLostClaims,
  restoredData,
  type Wanted,
} from './plan.ts';
import { restoreClaims } from './restore-claims.ts';

export interface RestoreFlags {
  readonly node?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
  readonly keepConsumers?: boolean;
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
    await restoreClaims(session, restores, flags);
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
  if (restores.length > 0) await restoreClaims(session, restores, flags);
}

/** Resolves to the restores to carry out. Only a user who is asked can accept a doubtful snapshot or a loss. */
async function approve(
  session: Session,
  plan: readonly PlannedClaim[],
  { yes, dryRun, keepConsumers }: RestoreFlags,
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
  await checkNamespaces(session, restores);
  const ahead = await consumersAhead(session, restoredData(restores)).catch((error: unknown) => {
    // The flag is also the way past a JetStream that cannot be read.
    if (!keepConsumers || session.io.signal.aborted) throw error;
    return [];
  });
  for (const one of ahead) for (const line of describeAhead(one, keepConsumers)) session.warn(line);
  let maySkip = false;
  for (const data of keepConsumers ? [] : restoredData(restores)) {
    if (await warnOfDeleted(session, data)) maySkip = true;
    if (await warnOfUndeclared(session, data)) maySkip = true;
  }
  if (dryRun || restores.length === 0) return [];
  if (maySkip && yes)
    throw refusal(
      'a consumer that cannot go back would skip messages. Delete it, give it a NatsConsumer with ' +
        '"adopt: true", pass --keep-consumers, or confirm in a terminal without --yes',
    );
  const rewinds = !keepConsumers && ahead.some(({ gap }) => gap.canRewind);
  const effect = effectOf(restores, rewinds);
  await requireConsent(session.io, { command: 'volume', yes, effect, declined: 'nothing was restored' });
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

function effectOf(restores: readonly ClaimRestore[], rewinds: boolean): string {
  const sources = isWayBack(restores) ? 'earlier volumes' : 'snapshots';
  const consumers = rewinds ? ' with those consumers' : '';
  const condition = restores.some(({ isLost }) => isLost) ? '. The lost machines must be off' : '';
  return `these claims go back to their ${sources}${consumers}, and their pods are deleted${condition}`;
}

/** A node can return while the repositories are read, or while the question is open. */
async function checkStillLost(session: Session, restores: readonly ClaimRestore[], node: string | undefined) {
  const lost = new Set((await findLostClaims(session, node)).map(({ claim }) => claim.spec?.volumeName));
  const back = restores.find(({ claim }) => !lost.has(claim.spec?.volumeName));
  if (back) throw refusal(`claim ${pathOf(back.claim)} is no longer lost`);
}
