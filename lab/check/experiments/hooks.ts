// Installs the release in the order of its hooks and waves, and explains why a release fails.
import type { KubeObject } from '../../../schemas/object.ts';
import type { Container } from '../../../schemas/pod/container.ts';
import {
  ARGO_HOOK,
  DELETE_POLICY,
  HELM_HOOK,
  hookEventsOf,
  hooksAt,
  isDeletedAt,
  isHook,
  SYNC_WAVE,
  waveOf,
} from '../../engine/hooks.ts';
import { labelOf, pathOf } from '../../engine/objects.ts';
import type { ViolationDetails } from '../../engine/result.ts';
import type { ImageBehavior } from '../../scenarios/scenario.ts';
import { type Address, addressesOf } from '../addresses.ts';
import { type Application, isBatch, objectsOf, type Workload } from '../application.ts';
import { causeOf } from '../cause.ts';
import { needsOf } from '../created-stubs.ts';
import type { Edit, Observation } from '../findings.ts';
import { creatorLabelOf } from '../input.ts';
import { listAt, valueAt, withField } from '../patch.ts';
import { counterpart, isDefinition, surroundingsOf } from '../release.ts';
import type { ReleaseExperiment, Run } from '../trial.ts';

type Found = Omit<Observation, 'run' | 'effect'>;

const HOOK_MS = 5_000;
const WEEK_MS = 168 * 3_600_000;
const CONNECTING_HOOK = /migrat|schema|seed|db|database|sql|init|setup|bootstrap|upgrade|provision/;
const DATA_SERVICE =
  /sql|postgres|maria|mongo|redis|valkey|\bdb\b|database|clickhouse|cassandra|kafka|rabbit|elastic|minio/;

const annotationPath = (key: string): string => `metadata.annotations[${key}]`;
export const hookPathOf = ({ metadata }: KubeObject): string =>
  annotationPath(metadata.annotations?.[HELM_HOOK] ? HELM_HOOK : ARGO_HOOK);

const runsBefore = (object: KubeObject): boolean => hooksAt([object], 'pre', 'install').length > 0;
const runsAfter = (object: KubeObject): boolean =>
  !runsBefore(object) && hooksAt([object], 'post', 'install').length > 0;

/** The Services that a hook evidently connects to. One that only creates a certificate names a Service too. */
function connectionsOf(app: Application, hook: Workload): Address[] {
  if (!isHook(hook.object) || !isBatch(hook) || /cert|admission|webhook/.test(hook.name)) return [];
  return addressesOf(app, hook).filter(
    ({ service, isAwaited, isShared }) =>
      app.workloads.some((one) => !isBatch(one) && one.replicas > 0 && one.services.includes(service!)) &&
      (isAwaited ||
        (CONNECTING_HOOK.test(hook.name) && (!isShared || DATA_SERVICE.test(service!.metadata.name)))),
  );
}

/** The hook after the release for which an init container waits: one that it names, or the migration. */
function awaitedHook(
  { workloads }: Application,
  workload: Workload,
  container: Container,
): Workload | undefined {
  const text = [container.name, container.image, container.command, container.args].flat().join(' ');
  if (
    isHook(workload.object) ||
    !workload.pod.initContainers?.includes(container) ||
    !/wait|until|check/.test(text)
  )
    return undefined;
  const isMigration = (name: string): boolean =>
    /migrat/.test(name) && /(wait|check)\W.{0,20}migrat|migrat\w*\W+(--)?check/.test(text);
  return workloads.find(
    ({ object, kind, name }) =>
      kind === 'Job' && runsAfter(object) && (text.split(/[^\w-]+/).includes(name) || isMigration(name)),
  );
}

/** A hook that is a Pod ends like a Job. */
export const hookPod = (_: Container, { kind, object }: Workload): Partial<ImageBehavior> | undefined =>
  kind === 'Pod' && isHook(object) ? { completeAfterMs: HOOK_MS } : undefined;

export const hooks: ReleaseExperiment = {
  name: 'hooks',
  appliesTo: ({ app: { release, objects, workloads } }) =>
    release!.installed.some((one) => isHook(one) || waveOf(one) !== 0) ||
    (release!.origin === 'chart' && objects.some(({ kind }) => kind.endsWith('WebhookConfiguration'))) ||
    ((release!.origin !== 'manifests' || release!.waits) &&
      objectsOf(objects, 'persistentvolumeclaims').some(
        ({ metadata }) =>
          !workloads.some(
            (one) => one.kind !== 'CronJob' && needsOf(one.object).some(({ name }) => name === metadata.name),
          ),
      )),
  async perform(trials) {
    const { app } = trials;
    const late = (stub: KubeObject): boolean =>
      app.workloads.some(({ label, object }) => label === creatorLabelOf(stub) && runsAfter(object));
    const surroundings = surroundingsOf(app);
    const objects = [
      ...app.release!.installed.filter((one) => !isDefinition(one)),
      ...surroundings.filter(late).map((one) => withField(one, annotationPath(HELM_HOOK), 'post-install')),
    ];
    const namespaces = app.objects.filter(({ kind }) => kind === 'Namespace');
    const attempt = (wait: boolean): Promise<Run> =>
      trials.run({
        description: `Install the release in the order of its hooks${wait ? ', and wait until it is ready' : ''}`,
        initial: { objects: [...surroundings.filter((one) => !late(one)), ...namespaces], services: [] },
        assumeAll: (container, workload) => {
          if (wait && awaitedHook(app, workload, container)) return { completeAfterMs: WEEK_MS };
          const used = connectionsOf(app, workload).filter((one) => one.container === container);
          const dependsOn = runsBefore(workload.object) ? used.map(({ service }) => pathOf(service!)) : [];
          return { ...hookPod(container, workload), ...(dependsOn.length > 0 && { dependsOn }) };
        },
        steps: [{ type: 'release', action: 'install', objects, wait, timeout: '5m' }],
      });
    const run = await attempt(true);
    const failure = releaseFailure(run, app, objects);
    if (failure?.id !== 'wait-deadlock' || app.release!.waits)
      return failure ? [failure] : latePermissions(run, app);
    const next = releaseFailure(await attempt(false), app, objects);
    return [failure, ...(next ? [next] : [])];
  },
};

/** Undefined if the release step succeeded, or if another experiment reports the cause. */
export function releaseFailure(
  run: Run,
  app: Application,
  objects: readonly KubeObject[],
): Observation | undefined {
  const { invariant, subject, message = '', details = {} } = run.violation ?? {};
  const object = objects.find((one) => labelOf(one) === subject);
  if (invariant !== 'release' || !object) return undefined;
  const workload = app.workloads.find(({ label }) => label === subject);
  const found = details.refusal
    ? refusal(object, message, details)
    : workload
      ? (missingNeed(run, app, workload, objects) ?? missingPeer(run, app, workload))
      : unboundClaim(app, object, details);
  return found && { ...found, effect: `The release fails: ${message.split(': ')[0]}`, run };
}

function refusal(object: KubeObject, message: string, details: ViolationDetails): Found {
  const base = { severity: 'error', object: labelOf(object) } as const;
  if (details.refusal === 'HookExists' && !details.isHook) {
    const cause = 'A hook of the same name has created it, which Helm accepts only with server-side apply';
    const advice = 'Give the hook another name, or delete it with hook-succeeded';
    return { ...base, id: 'hook-exists', severity: 'warning', path: 'metadata.name', cause, advice };
  }
  if (details.refusal === 'HookExists') {
    const path = annotationPath(DELETE_POLICY);
    const value = `before-hook-creation,${object.metadata.annotations?.[DELETE_POLICY]}`;
    const cause =
      'Its deletion policy lacks before-hook-creation, so the object of the last release is still there';
    const edits = object.metadata.annotations?.[DELETE_POLICY]
      ? [{ object: base.object, path, value }]
      : undefined;
    return {
      ...base,
      id: 'hook-exists',
      path,
      cause,
      advice: 'Delete the hook before it is created again',
      edits,
    };
  }
  const advice =
    details.refusal === 'WebhookFailed'
      ? 'Create the object in a post-install hook and install with --wait, so that the webhook is ready'
      : details.refusal === 'OwnedByHook'
        ? 'Give the object another name, or add the labels and annotations of the release to the existing one'
        : 'Correct what the message names';
  return { ...base, id: 'release-refused', path: 'metadata.name', cause: message.slice(0, 500), advice };
}

const deadlock = ({ release }: Application, hook?: KubeObject) =>
  ({
    id: 'wait-deadlock',
    severity: release!.waits || hook?.metadata.annotations?.[ARGO_HOOK] ? 'error' : 'warning',
  }) as const;

/** The pods need an object that the release has, but not yet or no longer. */
function missingNeed(
  run: Run,
  app: Application,
  workload: Workload,
  objects: readonly KubeObject[],
): Found | undefined {
  const { label: object, namespace, podPath } = workload;
  const missing = needsOf(workload.object).flatMap(({ kind, name, path }) => {
    const needed = counterpart(objects, { apiVersion: 'v1', kind, metadata: { name, namespace } });
    return needed && !counterpart(run.snapshot.objects, needed)
      ? [{ needed, path: `${podPath}${path}` }]
      : [];
  });
  if (!missing[0]) return undefined;
  const [{ needed, path }, label] = [missing[0], labelOf(missing[0].needed)];
  const base = { id: 'hook-order', severity: 'error', object, path } as const;
  if (isHook(workload.object)) {
    const why = isHook(needed)
      ? 'another hook that runs later or was deleted'
      : 'created only after the hooks';
    const { annotations = {} } = workload.object.metadata;
    const weight = String((Number(annotations['helm.sh/hook-weight']) || 0) - 1);
    const edits = missing.flatMap((one): Edit[] => [
      {
        object: labelOf(one.needed),
        path: annotationPath(HELM_HOOK),
        value: hookEventsOf(workload.object).join(),
      },
      { object: labelOf(one.needed), path: annotationPath('helm.sh/hook-weight'), value: weight },
    ]);
    const isSafe =
      annotations[HELM_HOOK] && missing.every((one) => one.needed.kind !== 'PersistentVolumeClaim');
    const advice = 'Make what it needs an earlier hook, or run it after the release';
    return {
      ...base,
      cause: `The hook needs ${label}, which is ${why}`,
      advice,
      edits: isSafe ? edits : undefined,
    };
  }
  if (!isHook(needed)) {
    const cause = `The pods need ${label}, whose sync wave begins only when they are ready`;
    const edits = [
      { object: label, path: annotationPath(SYNC_WAVE), value: String(waveOf(workload.object)) },
    ];
    return { ...base, cause, advice: 'Move it to the same or an earlier wave', edits };
  }
  if (runsAfter(needed)) {
    const cause = `The pods need ${label}, which a hook creates only after --wait has found them ready`;
    return {
      ...base,
      ...deadlock(app, needed),
      cause,
      advice: 'Run the hook before the release, or as an ordinary Job',
    };
  }
  const cause = isDeletedAt(needed, 'hook-succeeded')
    ? `The pods need ${label}, a hook that hook-succeeded deletes before they start`
    : `The pods need ${label}, a hook that does not run at this event`;
  return {
    ...base,
    object: label,
    workload: object,
    path: annotationPath(DELETE_POLICY),
    cause,
    advice: 'Make it an ordinary object of the release',
  };
}

/** The pods wait for a Service or a Job that comes later. */
function missingPeer(run: Run, app: Application, workload: Workload): Found | undefined {
  const { label: object, pod } = workload;
  const hook = pod.initContainers?.map((one) => awaitedHook(app, workload, one)).find(Boolean);
  if (hook) {
    const cause =
      `An init container of ${object} waits for the hook, ` +
      `which runs only after --wait has found the pods ready`;
    const advice = 'Run it as an ordinary Job, or do not install with --wait or --atomic';
    return {
      ...deadlock(app, hook.object),
      object: hook.label,
      workload: object,
      path: hookPathOf(hook.object),
      cause,
      advice,
    };
  }
  if (!isHook(workload.object)) return undefined;
  const base = { id: 'hook-order', severity: 'error', object, path: hookPathOf(workload.object) } as const;
  const later = connectionsOf(app, workload).find(
    ({ service }) => !counterpart(run.snapshot.objects, service!),
  );
  if (!later) {
    const cause = causeOf(run, workload)?.message;
    return cause
      ? { ...base, severity: 'warning', cause, advice: 'Correct what the message names' }
      : undefined;
  }
  const cause = `The hook connects to ${labelOf(later.service!)}, which is created only after the hooks`;
  return { ...base, cause, advice: 'Run it at post-install instead of pre-install' };
}

function unboundClaim(app: Application, claim: KubeObject, details: ViolationDetails): Found | undefined {
  // A release waits for a hook's claim to be deleted, and for any other claim to be bound.
  if (claim.kind !== 'PersistentVolumeClaim' || details.isHook) return undefined;
  const cause =
    'A class with WaitForFirstConsumer binds a claim only for a pod, and none uses it during --wait';
  const advice = 'Use a class that binds at once, or do not install with --wait or --atomic';
  return { ...deadlock(app), object: labelOf(claim), path: 'spec.storageClassName', cause, advice };
}

/** Hooks whose ServiceAccount gets its roles only later. */
function latePermissions(run: Run, { workloads, release }: Application): Observation[] {
  const early = hooksAt(release!.installed, 'pre', 'install').map(labelOf);
  return workloads.flatMap(({ label, pod: { serviceAccountName: account } }): Observation[] => {
    const bindings = release!.installed.filter((one) =>
      listAt(one, 'subjects').some((subject) => valueAt(subject, 'name') === account),
    );
    const before = early.slice(0, early.indexOf(label));
    const hook = release!.installed.find((one) => labelOf(one) === label);
    const isLate = bindings.every((one) => !before.includes(labelOf(one)));
    if (!early.includes(label) || !bindings[0] || !isLate) return [];
    const cause = `${labelOf(bindings[0])} is created only after the hook has completed`;
    const effect = `The hook runs without the permissions of ServiceAccount ${account}`;
    const advice = 'Make the role and its binding earlier hooks';
    return [
      {
        id: 'hook-order',
        severity: 'warning',
        object: label,
        path: hookPathOf(hook!),
        effect,
        cause,
        advice,
        run,
      },
    ];
  });
}
