// `troupe volume restore`: shows the claims of lost nodes with their last snapshots, asks, and restores them.
import { inParallel } from '../../messaging/parallel.ts';
import { humanDuration } from '../../schemas/columns/age.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { LOCAL_PATH } from '../../schemas/volume/local-path.ts';
import type { StorageClass } from '../../schemas/volume/storage-class.ts';
import type { CommandDefinition } from '../command.ts';
import { confirm, isInteractive } from '../confirm.ts';
import { UsageError } from '../errors.ts';
import { alignRows } from '../print/table.ts';
import type { Session } from '../session.ts';
import { findLastSnapshot, type LastSnapshot, removeOldLookups } from '../volumes/last-snapshot.ts';
import {
  CLAIMS_AT_ONCE,
  findLostClaims,
  type LostClaim,
  pathOf,
  scheduledPodsOf,
} from '../volumes/lost-claims.ts';
import { type ClaimRestore, restoreClaims } from '../volumes/restore-claims.ts';

interface VolumeFlags {
  readonly node?: string;
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

interface PlannedClaim extends LostClaim {
  snapshot?: LastSnapshot;
  mayHaveNewer?: boolean;
}

const EXAMPLES = `
Examples:
  # Restore the claims of a lost node on the other nodes
  troupe volume restore --node m2

  # Show all lost claims, and the age of their last snapshots
  troupe volume restore --dry-run`;

export const command: CommandDefinition<VolumeFlags> = {
  declare: (on) =>
    on
      .argument('<action>', 'restore')
      .option('--node <name>', 'only the claims of this node (default: those of all lost nodes)')
      .option('--dry-run', 'only show the claims and their snapshots')
      .option('-y, --yes', 'do not ask for confirmation')
      .addHelpText('after', EXAMPLES),
  async run(session, [action], { node, dryRun, yes }) {
    if (action !== 'restore') throw new UsageError(`unknown action "${action}": use restore`, 'volume');
    await removeOldLookups(session);
    const plan: PlannedClaim[] = await findLostClaims(session, node);
    if (plan.length === 0 && node !== undefined)
      throw new TroupeError('SETUP', `no claim has lost a volume of ${LOCAL_PATH} on node "${node}"`);
    if (plan.length === 0) return session.print(`no claim has lost a volume of ${LOCAL_PATH}`);
    await inParallel(plan, CLAIMS_AT_ONCE, async (one) => {
      const { last, isComplete } = await findLastSnapshot(session, one.claim);
      one.snapshot = last;
      one.mayHaveNewer = last !== undefined && !isComplete;
    });
    await printPlan(session, plan);
    reportUncertain(session, plan, !!yes && !dryRun);
    const restores = plan.flatMap(({ claim, snapshot }) => (snapshot ? [{ claim, snapshot }] : []));
    await checkClasses(session, restores);
    if (!dryRun && restores.length > 0) {
      if (!yes) await confirmRestore(session);
      await checkStillLost(session, restores, node);
      await restoreClaims(session, restores);
      session.print('Each claim is Bound once a pod needs it and its data is back: see "troupe get pvc -A".');
    }
    const left = plan.filter(({ snapshot }) => !snapshot).map(({ claim }) => pathOf(claim));
    if (left.length > 0)
      throw new TroupeError(
        'SETUP',
        `no snapshot was found, so these claims are unchanged: ${left.join(', ')}`,
      );
  },
};

async function printPlan(session: Session, plan: readonly PlannedClaim[]): Promise<void> {
  const rows = [['CLAIM', 'NODE', 'SNAPSHOT', 'AGE', 'PODS TO DELETE']];
  for (const { claim, node, loss, snapshot } of plan) {
    const pods = snapshot ? await scheduledPodsOf(await session.client(), claim) : [];
    const names = pods.map(({ metadata: { name, ownerReferences } }) =>
      ownerReferences?.some(({ controller }) => controller) ? name : `${name} (has no controller)`,
    );
    const age = snapshot ? humanDuration(Math.max(0, session.clock.now() - snapshot.takenAt)) : '-';
    rows.push([pathOf(claim), `${node} ${loss}`, snapshot?.name ?? '<none>', age, names.join(', ') || '-']);
  }
  session.io.stdout.write(alignRows(rows));
}

/** Only a user who is asked can accept a snapshot that may not be the newest. */
function reportUncertain(session: Session, plan: readonly PlannedClaim[], isUnattended: boolean): void {
  const claims = plan.filter(({ mayHaveNewer }) => mayHaveNewer).map(({ claim }) => pathOf(claim));
  if (claims.length === 0) return;
  const risk = `a repository that cannot be read may have a newer snapshot of ${claims.join(', ')}`;
  if (isUnattended)
    throw new TroupeError(
      'SETUP',
      `nothing was restored: ${risk}. Repair it, or confirm in a terminal without --yes`,
    );
  session.warn(`Warning: ${risk}`);
}

async function checkClasses(session: Session, restores: readonly ClaimRestore[]): Promise<void> {
  const classes = (await (await session.client()).list('storageclasses')).items as StorageClass[];
  for (const { claim } of restores) {
    const name = claim.spec?.storageClassName;
    if (classes.some(({ metadata, provisioner }) => metadata.name === name && provisioner === LOCAL_PATH))
      continue;
    const needed = `the StorageClass "${name}" with the provisioner ${LOCAL_PATH}`;
    throw new TroupeError('SETUP', `nothing was restored: claim ${pathOf(claim)} needs ${needed}`);
  }
}

async function confirmRestore({ io }: Session): Promise<void> {
  const effect = 'these claims go back to their snapshots, and their pods are deleted';
  if (!isInteractive(io)) throw new UsageError(`${effect}: pass --yes`, 'volume');
  if (!(await confirm(io, `Warning: ${effect}. The lost machines must be off. Continue?`)))
    throw new TroupeError('SETUP', 'nothing was restored');
}

/** A node can return while the repositories are read, or while the question is open. */
async function checkStillLost(session: Session, restores: readonly ClaimRestore[], node: string | undefined) {
  const lost = new Set((await findLostClaims(session, node)).map(({ claim }) => claim.spec?.volumeName));
  const back = restores.find(({ claim }) => !lost.has(claim.spec?.volumeName));
  if (back)
    throw new TroupeError('SETUP', `nothing was restored: claim ${pathOf(back.claim)} is no longer lost`);
}
