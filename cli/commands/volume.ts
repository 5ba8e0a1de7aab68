// `troupe volume`: checks the arguments of its actions `snapshots` and `restore`.
import { subdomainErrors } from '../../schemas/names.ts';
import { parseTimestamp, timestamp } from '../../schemas/time.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { removeOldLookups } from '../volumes/import-snapshot.ts';
import type { Wanted } from '../volumes/plan.ts';
import { type RestoreFlags, restoreLostClaims, restoreNamedClaims } from '../volumes/restore.ts';
import { printSnapshots } from '../volumes/snapshots.ts';

interface VolumeFlags extends RestoreFlags {
  readonly snapshot?: string;
  readonly at?: string;
  readonly fromCluster?: string;
  readonly volume?: string;
}

const TIME = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;

const EXAMPLES = `
Examples:
  # List the snapshots in the repositories
  troupe volume snapshots

  # Roll a claim back, or create a deleted one again
  troupe volume restore data-db-0 --at 2027-01-04T09:30:00Z

  # Restore the claims of a lost node on the other nodes
  troupe volume restore --node m2

  # Show all lost claims, and the age of their last snapshots
  troupe volume restore --dry-run`;

const usage = (message: string) => new UsageError(message, 'volume');

export const command: CommandDefinition<VolumeFlags> = {
  takesDirectory: true,
  declare: (on) =>
    on
      .argument('<action>', 'snapshots or restore')
      .argument(
        '[claims...]',
        'names of claims (default: list those of all claims, or restore the lost ones)',
      )
      .option('--snapshot <name>', 'restore the claim from the snapshot with this name or ID')
      .option('--at <time>', 'restore each claim from its last snapshot up to this RFC 3339 time')
      .option('--from-cluster <cluster>', 'with --at, use the snapshots of this cluster (default: this one)')
      .option('--volume <name>', 'give the claim this replaced PersistentVolume back')
      .option('--node <name>', 'only the claims of this node (default: those of all lost nodes)')
      .option(
        '--keep-consumers',
        "do not set the namespace's NatsConsumers back, so they skip what the data lacks",
      )
      .option('--dry-run', 'only show the claims and their snapshots')
      .option('-y, --yes', 'do not ask for confirmation')
      .addHelpText('after', EXAMPLES),
  async run(session, [action, ...names], flags) {
    if (action !== 'restore' && action !== 'snapshots')
      throw usage(`unknown action "${action}": use restore or snapshots`);
    const claims = [...new Set(names.map(claimName))];
    if (action === 'snapshots') checkNoFlags(flags);
    const wanted = action === 'restore' ? wantedOf(claims, flags) : undefined;
    await removeOldLookups(session);
    if (action === 'snapshots') return printSnapshots(session, claims);
    return wanted ? restoreNamedClaims(session, claims, wanted, flags) : restoreLostClaims(session, flags);
  },
};

function claimName(argument: string): string {
  const name = argument.replace(/^(pvc|persistentvolumeclaims?)\//, '');
  if (subdomainErrors(name).length === 0) return name;
  throw usage(`"${argument}" is not the name of a claim; pass its namespace with --namespace`);
}

function checkNoFlags(given: VolumeFlags): void {
  const { snapshot, at, fromCluster, volume, node, keepConsumers, dryRun, yes } = given;
  const flags = {
    snapshot,
    at,
    'from-cluster': fromCluster,
    volume,
    node,
    'keep-consumers': keepConsumers,
    'dry-run': dryRun,
    yes,
  };
  const [name] = Object.entries(flags).find(([, value]) => value !== undefined) ?? [];
  if (name) throw usage(`--${name} applies only to restore`);
}

/** Undefined for the lost claims. A named claim has no default, because its newest snapshot may have the mistake. */
function wantedOf(
  claims: readonly string[],
  { snapshot, at, fromCluster, volume, node }: VolumeFlags,
): Wanted | undefined {
  const count = [snapshot, at, volume].filter((value) => value !== undefined).length;
  if (fromCluster !== undefined && at === undefined) throw usage('--from-cluster needs --at');
  if (claims.length === 0 && count === 0) return undefined;
  if (claims.length === 0) throw usage('--snapshot, --at and --volume need the name of a claim');
  if (node !== undefined) throw usage('pass either claims or --node');
  if (count !== 1)
    throw usage('pass one of --snapshot, --at and --volume; "troupe volume snapshots" lists the snapshots');
  if (at !== undefined) return { untilMs: parseTime(at), cluster: fromCluster };
  if (claims.length > 1) throw usage('--snapshot and --volume take one claim: use --at for several');
  return snapshot === undefined ? { volume: volume! } : { snapshot };
}

/** A whole second includes its fractions, so that a time from the list of snapshots selects that snapshot. */
function parseTime(text: string): number {
  const [, day, fraction] = TIME.exec(text) ?? [];
  const ms = parseTimestamp(text);
  if (day && ms !== undefined && timestamp(Date.parse(day)).startsWith(day)) return fraction ? ms : ms + 999;
  throw usage(`--at: "${text}" must be a time with its zone, such as 2027-01-04T09:30:00Z`);
}
