// Upgrades the release under traffic, and rolls it back.
import type { KubeObject } from '../../../schemas/object.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import { hooksAt, isHook } from '../../engine/hooks.ts';
import { labelOf } from '../../engine/objects.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import {
  type Application,
  applicationOf,
  isBatch,
  objectsOf,
  type Release,
  type Workload,
} from '../application.ts';
import { causeOf } from '../cause.ts';
import type { Observation } from '../findings.ts';
import { withNamespaces } from '../input.ts';
import { servingServices } from '../measure.ts';
import { valueAt, withField } from '../patch.ts';
import {
  changedKeys,
  counterpart,
  firstDifference,
  isDefinition,
  sideOf,
  surroundingsOf,
  survivorsOf,
  uniqueOf,
} from '../release.ts';
import { stubsFor } from '../stubs.ts';
import { patienceFor, type ReleaseExperiment, type Run, type Trials } from '../trial.ts';
import { changeEffects } from './change-effects.ts';
import { hookPod, releaseFailure } from './hooks.ts';
import { allowedSeconds } from './margins.ts';
import { stalled } from './rollouts.ts';
import { staleConfig } from './stale-config.ts';
import { deletions, downtimeOf } from './upgrade-effects.ts';

const PULL_MS = 10_000;
const START_SECONDS = 15;
/** Each round keeps the old version of one object that was refused, to find what lies behind it. */
const MAX_ROUNDS = 8;
const FIXED_IN_STATEFUL_SET = ['selector', 'serviceName', 'volumeClaimTemplates', 'podManagementPolicy'];

export const upgrade: ReleaseExperiment = {
  name: 'upgrade',
  isPlanned: true,
  appliesTo: ({ app: { release } }) =>
    release!.origin === 'given' ||
    release!.after.some(isHook) ||
    JSON.stringify(release!.before) !== JSON.stringify(release!.after),
  async perform(trials) {
    const { app } = trials;
    const release = app.release!;
    const refusals: Observation[] = [];
    let after = release.origin === 'given' ? release.after : withoutRollouts(release);
    for (let round = 1; round <= MAX_ROUNDS; round += 1) {
      const run = await runUpgrade(trials, after, false);
      const lost = deletions(run, sideOf(release.before), sideOf(after));
      const failure = failureOf(run, app, release.before, after);
      if (run.violation?.invariant === 'release' && failure && !isStall(run)) {
        refusals.push(...(lost.length > 0 ? [] : [failure]));
        const failed = run.violation.subject;
        const old = release.before.filter((one) => labelOf(one) === failed && !isHook(one));
        after = [...after.filter((one) => labelOf(one) !== failed), ...old];
        if (lost.length === 0) continue;
      }
      const found = [...refusals, ...lost, ...(failure && lost.length === 0 ? [failure] : [])];
      const effects = [
        ...downtimeOf(run, sideOf(release.before), sideOf(after)),
        ...staleConfig(run, release, after),
        ...changeEffects(run, release, after),
      ];
      const all = [...found, ...effects];
      const hasHooks = (['pre', 'post'] as const).some(
        (phase) => hooksAt(release.before, phase, 'rollback')[0],
      );
      const rollsBack =
        (release.origin === 'given' || hasHooks) && !all.some(({ severity }) => severity === 'error');
      return rollsBack ? [...all, ...(await rollback(trials, after, all))] : all;
    }
    return refusals;
  },
};

const isStall = ({ violation }: Run): boolean =>
  violation?.details?.isTimeout === true && !violation.details.isHook;

/** `rollout` replaces each workload's pods, so a workload changes here only if more than that happens. */
function withoutRollouts({ before, after }: Release): KubeObject[] {
  const [old, next] = [sideOf(before), sideOf(after)];
  const selectors = ({ services, object }: Workload): string =>
    JSON.stringify([object.spec?.selector, services.map(({ spec }) => spec?.selector)]);
  return after.map((object) => {
    const [was, is] = [old, next].map(({ workloads }) =>
      workloads.find(({ label }) => label === labelOf(object)),
    );
    const isPlain = was && is && !isBatch(is) && is.kind !== 'Pod' && selectors(was) === selectors(is);
    return isPlain ? withField(object, 'spec.template', valueAt(was.object, 'spec.template')) : object;
  });
}

function runUpgrade(trials: Trials, after: readonly KubeObject[], rollsBack: boolean): Promise<Run> {
  const { app } = trials;
  const { before, origin, waits: wait } = app.release!;
  const [old, next] = [sideOf(before), sideOf(after)];
  const stubs = stubsFor(old.objects).map(({ object }) => object);
  const surroundings = surroundingsOf(app).filter((one) => isDefinition(one) || !counterpart(before, one));
  const present = [
    ...stubs.filter((one) => !counterpart(after, one)),
    ...survivorsOf(before),
    ...surroundings,
  ];
  const minutes = next.workloads.map((one) =>
    Number.parseInt(patienceFor(one, trials, Math.max(one.replicas, 3)), 10),
  );
  const timeout = `${Math.max(5, ...minutes)}m`;
  const steps = (
    action: 'upgrade' | 'rollback',
    previous: readonly KubeObject[],
    objects: readonly KubeObject[],
  ): StepSpec[] => [
    {
      type: 'release',
      action,
      previous: previous.filter(
        (one) => !isDefinition(one) || (action === 'upgrade' && !counterpart(objects, one)),
      ),
      objects: withChangedSecrets(
        app.release!,
        objects.filter((one) => !isDefinition(one)),
        previous,
      ),
      wait,
      timeout,
    },
    { type: 'settle', timeout },
  ];
  const served = (side: Application) =>
    side.workloads.filter((one) => one.replicas > 0 && !isBatch(one)).flatMap(servingServices);
  const target = origin === 'given' ? 'from the previous release' : 'to a new version of the same release';
  return trials.run({
    description: `Upgrade ${target} under traffic${rollsBack ? ', and roll back' : ''}`,
    initial: {
      objects: withNamespaces(uniqueOf(present)),
      services: served(old).filter((one) => counterpart(objectsOf(next.objects, 'services'), one)),
    },
    edits: next.workloads
      .filter(({ object }) => !counterpart(app.objects, object))
      .map(({ label, object }) => ({ object: label, path: '', value: object })),
    pullTimeMs: PULL_MS,
    assumeAll: (container, workload) =>
      hookPod(container, workload) ??
      (origin === 'given' || isHook(workload.object) ? startOf(container, workload) : undefined),
    steps: [...steps('upgrade', before, after), ...(rollsBack ? steps('rollback', after, before) : [])],
  });
}

/** A server that has a readiness probe takes a while to start, but never longer than its other probes allow. */
function startOf({ readinessProbe, startupProbe, livenessProbe }: Container, workload: Workload) {
  const limit = startupProbe ?? livenessProbe;
  const seconds = Math.min(START_SECONDS, limit ? allowedSeconds(limit) - 1 : START_SECONDS);
  return readinessProbe && !isBatch(workload) && seconds > 0 ? { startTimeMs: seconds * 1_000 } : undefined;
}

/** A run has no values of Secrets, so an immutable one that changes gets another key, which the API refuses too. */
function withChangedSecrets(
  { reused }: Release,
  objects: KubeObject[],
  previous: readonly KubeObject[],
): KubeObject[] {
  return objects.map((object) => {
    const isChanged =
      object.kind === 'Secret' &&
      object.immutable &&
      !reused.includes(labelOf(object)) &&
      changedKeys(previous, [object])[0];
    return isChanged ? withField(object, 'stringData.changed', 'true') : object;
  });
}

function failureOf(
  run: Run,
  app: Application,
  before: readonly KubeObject[],
  after: readonly KubeObject[],
): Observation | undefined {
  const { invariant, subject, message = '', details } = run.violation ?? {};
  if (invariant !== 'release' && invariant !== 'settle') return undefined;
  const object = after.find((one) => labelOf(one) === subject);
  const old = object && counterpart(before, object);
  if (old && details?.refusal === 'ImmutableField') return immutable(run, app, old, object);
  const side = { ...applicationOf(uniqueOf(after)), release: app.release };
  const failure = releaseFailure(run, side, after);
  if (failure) return failure;
  const workload = side.workloads.find(({ label }) => label === subject);
  if (workload && (causeOf(run, workload) || !isHook(workload.object))) return stalled(run, workload);
  const [effect, advice] = ['The release does not finish', 'Correct what the message names'];
  return {
    id: 'release-refused',
    severity: 'warning',
    object: subject!,
    path: 'metadata.name',
    effect,
    cause: message,
    advice,
    run,
  };
}

function immutable(run: Run, { release }: Application, old: KubeObject, object: KubeObject): Observation {
  const { kind } = object;
  const reason = run.violation!.message.replace(/^.*? is refused: (.*? is invalid: )?\[?/s, '');
  const named = run.violation!.details?.field ?? 'spec';
  const fields = kind === 'StatefulSet' ? FIXED_IN_STATEFUL_SET.map((field) => `spec.${field}`) : [named];
  const changed =
    kind === 'Secret' ? undefined : fields.map((field) => firstDifference(old, object, field)).find(Boolean);
  const path = changed ?? (kind === 'Service' ? 'spec.clusterIP' : named);
  // Other fields, such as those of a Job's environment, can hold secrets.
  const isShown = /abels|selector|storage|serviceName|Policy|clusterIP|roleRef|\.image$/i.test(path);
  const [from, to] = [old, object].map(
    (one) => JSON.stringify(valueAt(one, path))?.slice(0, 100) ?? 'nothing',
  );
  const advice =
    kind === 'Job'
      ? 'Make the Job a hook, or put the version in its name'
      : /abels|selector/.test(path)
        ? 'Keep the labels in this field the same in all versions, or delete the object before the upgrade'
        : 'Keep the old value, or delete the object before the upgrade';
  return {
    id: 'immutable-field',
    // How plain manifests are versioned, and whether their Jobs are deleted first, is not known.
    severity: release!.origin === 'manifests' && kind === 'Job' ? 'warning' : 'error',
    object: labelOf(object),
    path,
    effect: `The API refuses the ${kind}: ${reason.slice(0, 200)}`,
    cause: `${path} changes${isShown ? ` from ${from} to ${to}` : ''}, but is immutable`,
    advice,
    run,
  };
}

/** Downtime that the upgrade has too is not reported again. */
async function rollback(
  trials: Trials,
  after: readonly KubeObject[],
  known: readonly Observation[],
): Promise<Observation[]> {
  const { before } = trials.app.release!;
  const run = await runUpgrade(trials, after, true);
  const failure = failureOf(run, trials.app, after, before);
  const hadDowntime = known.some(({ id }) => id.endsWith('-downtime'));
  const gaps = hadDowntime || failure ? [] : downtimeOf(run, sideOf(after), sideOf(before));
  return [...(failure ? [failure] : []), ...gaps].map(({ object, path, workload, effect, cause }) => ({
    id: 'rollback-fails',
    severity: 'warning',
    object,
    path,
    workload,
    effect,
    cause,
    run,
    advice: 'Plan to roll forward, or make the change in two releases',
  }));
}
