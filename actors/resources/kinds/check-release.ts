// Refuses to start a release of a user's kind that cannot continue the stored actors.
//
// The kind's CustomResourceDefinition names the last release that passed. It is not tried on the records again, unless
// a release with a newer record version may have run beside it. The records are read only if the samples of their
// shapes do not prove that all of them can continue.

import { keyOf } from '../../../messaging/identity.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import {
  CHECKED_RELEASE,
  definitionKind,
  HOSTED,
  KIND_SET,
  SERVICE,
} from '../../../schemas/custom/definition.ts';
import { type CheckedRelease, type Releases, releasesOf } from '../../../schemas/custom/releases.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  asDurable,
  canUpgradeAll,
  type DurableDefinition,
  isOutdated,
  messageOf,
  UpgradeNeeded,
  unknownState,
  unmatchedInvokes,
  upgradeStep,
  withMoves,
} from '../../machines/index.ts';
import {
  type ActorRecord,
  downgradeRecord,
  hasHost,
  IndexReader,
  inputPagesOf,
  newestVersion,
  oldestVersion,
  type Shape,
  ShapeSamples,
  versionOf,
  withInputs,
} from '../../runtime/index.ts';
import type { ActorDefinition, DurableKind } from '../definition/definition.ts';
import { indexRules } from '../index-rules.ts';
import { fieldCheck } from './check-fields.ts';
import { kindSetOf } from './check-kinds.ts';
import { type CheckHost, checkMethods, type StartingReplica } from './check-methods.ts';
import { checkUpgrades } from './check-upgrades.ts';
import { MAX_PROBLEMS, ProblemList } from './problem-list.ts';
import { publishedRelease } from './published-release.ts';
import { firstProblems, type RecordCheck, upgradedCopy } from './record-check.ts';

/**
 * Returns the CustomResourceDefinition to publish. For a `replica` that starts, the stored work of its kinds is
 * checked too. Errors: `INVALID`, with a remedy.
 */
export async function checkRelease(
  given: ActorDefinition,
  host: CheckHost,
  replica?: StartingReplica,
): Promise<KubeObject> {
  const definition = asDurable(given);
  const crd = definition.crd!;
  const id = { plural: definitionKind.plural, namespace: '', name: crd.metadata.name };
  const stored = host.view.get(keyOf(id))?.record.object;
  const service = checkedService(definition, stored, replica?.service);
  const releases = releasesOf(stored);
  const { checked: last, started } = releases;
  await checkUpgrades(definition, releases, host);
  const isRunning = !replica?.unhosted?.includes(definition.kind.plural);
  const own = publishedRelease(definition, releases, host.world.clock.now(), isRunning);
  const isChecked = last?.digest === own.digest && started.every(({ version }) => version <= own.version);
  const isHosted = stored?.metadata.annotations?.[HOSTED];
  let sampled: ReturnType<typeof shapesOf> | undefined;
  const shapes = () => (sampled ??= shapesOf(definition, host));
  const isChanged = isHosted && !isChecked;
  const isRollback = own.digest === last?.previous || started.some(({ digest }) => digest === own.digest);
  const fields = isHosted && last ? await fieldCheck(definition, last, host, shapes) : undefined;
  const checks = fields ? [fields] : [];
  const canUpgrade = (shape: Shape) => canUpgradeAll(shape, definition, { started: own.releases });
  if (isChanged && !(await shapes())?.every(canUpgrade))
    checks.push(upgradeCheck(definition, host, releases, own, isRollback));
  const problems = await firstProblems(checks, definition.kind.plural, host);
  if (isChanged && problems.length === 0 && last && !isRollback)
    problems.push(...(await rollingProblems(definition, last, own, host)));
  if (problems.length > 0)
    throw new TroupeError(
      'INVALID',
      `${definition.kind.kind}: this release needs an upgrade:\n${problems.join('\n')}`,
    );
  if (replica && isHosted) await checkMethods(definition, replica, releases, host);
  const kindSet = replica ? kindSetOf(replica) : stored?.metadata.annotations?.[KIND_SET];
  const annotations = {
    ...crd.metadata.annotations,
    ...(service && { [SERVICE]: service }),
    ...(kindSet && { [KIND_SET]: kindSet }),
    [CHECKED_RELEASE]: JSON.stringify(own),
  };
  return { ...crd, metadata: { ...crd.metadata, annotations } };
}

/** A kind belongs to the first service with a name that hosts it. Returns that name. Errors: `CONFLICT`. */
function checkedService(
  { kind }: DurableDefinition,
  stored: KubeObject | undefined,
  own: string | undefined,
): string | undefined {
  const owner = stored?.metadata.annotations?.[SERVICE] ?? own;
  if (own === undefined || own === owner) return owner;
  const [theirs, ours] = [owner, own].map((name) => JSON.stringify(name));
  const lines = [
    `${kind.kind}: this kind belongs to the service ${theirs}, and this program is ${ours}.`,
    `- To keep their actors apart, give this program its own \`cluster\`, or its kind another \`group\`.`,
    `- If it is the same service, add the option \`service: ${theirs}\`.`,
  ];
  throw new TroupeError('CONFLICT', lines.join('\n'));
}

/** Undefined if the records are in memory, or the index does not know their shapes. */
async function shapesOf(
  { kind }: DurableDefinition,
  { world, view, bucket }: CheckHost,
): Promise<Shape[] | undefined> {
  if (view.idle.isWhole(kind.plural)) return undefined;
  const index = new IndexReader(bucket, indexRules(view), world.clock, view);
  const samples = await new ShapeSamples(bucket, kind.plural).read(index, view.stopped);
  return samples && [...samples.values()].map(({ shape }) => shape);
}

/** Upgrades each record, and converts it back, without storing the result. */
function upgradeCheck(
  definition: DurableKind,
  { world, bucket }: CheckHost,
  releases: Releases,
  own: CheckedRelease,
  isRollback: boolean,
): RecordCheck {
  const problems = new ProblemList();
  const version = newestVersion(definition);
  const command = `troupe actor rollback ${definition.crd!.metadata.name}`;
  async function visit(key: string, record: ActorRecord): Promise<void> {
    if (versionOf(record) > version) {
      const fix = `while a replica of that release is running, run \`${command} --record-version ${version}\``;
      problems.add(
        `a release with more \`upgrades\` has stored record version ${versionOf(record)}; ${fix}`,
        key,
      );
    } else if (isOutdated(record, definition)) {
      const whole = inputPagesOf(record).length > 0 ? await withInputs(bucket, key, record) : record;
      try {
        const moved = withMoves(upgradedCopy(whole, definition, key), releases, definition);
        const step = upgradeStep(moved, definition, world.clock.now(), { started: own.releases ?? [] });
        const { object, context } = definition.layout.split(step, moved.object);
        const actor = { ...moved.actor, value: step.value, machine: step.machine, context };
        tryDown({ object, actor }, definition, versionOf(record));
      } catch (error) {
        const state = isRollback && error instanceof UpgradeNeeded ? error.state : undefined;
        const fix = state === undefined ? '' : `; to roll back, run \`${command} --move ${state}=STATE\``;
        problems.add(`${messageOf(error)}${fix}`, key);
      }
    }
  }
  return { visit, problems: () => problems.lines };
}

/** A replica stores through `down` until it knows that no earlier release runs. */
function tryDown(upgraded: ActorRecord, definition: DurableDefinition, storedVersion: number): void {
  const version = Math.max(storedVersion, oldestVersion(definition));
  if (version === newestVersion(definition)) return;
  try {
    // The functions may modify their argument.
    downgradeRecord(JSON.parse(JSON.stringify(upgraded)), definition, version);
  } catch (error) {
    throw new Error(`\`down\` of an entry in \`upgrades\` throws: ${messageOf(error)}`, { cause: error });
  }
}

/** While the last release runs, an actor can still enter a state that this one cannot continue. */
async function rollingProblems(
  { kind, stepper }: DurableDefinition,
  last: CheckedRelease,
  own: CheckedRelease,
  { world, cluster }: CheckHost,
): Promise<string[]> {
  if (own.version !== last.version) return [];
  const outline = own.releases.findLast(({ digest }) => digest === last.digest)?.outline;
  const problems = [
    ...last.states.filter((state) => !own.states.includes(state)).map((state) => unknownState(state).message),
    ...unmatchedInvokes(outline ?? [{ invokes: last.invokes }], last.states, stepper.charts),
  ];
  if (problems.length === 0 || !(await hasHost(world.bus, subjectsOf(cluster), kind.plural))) return [];
  const why = 'running replicas can still enter it; or stop them first';
  return problems.slice(0, MAX_PROBLEMS).map((text) => `- ${text} (${why})`);
}
