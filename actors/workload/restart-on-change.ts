// Rolls a workload that has the annotation `RESTART_ON_CHANGE` when a ConfigMap or Secret of its pods changes.
//
// Admission puts a digest of those objects in each new pod template, so a manifest needs none, and a tool that
// replaces the template starts no rollout. When the digest is outdated, the workload writes its own object.

import { keyOf } from '../../messaging/identity.ts';
import { sha256 } from '../../messaging/system/digest.ts';
import { configMapKind } from '../../schemas/config-map.ts';
import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import { Findings } from '../../schemas/findings.ts';
import { sameJson, stableText } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type ConfigurationSource, configurationSourcesOf } from '../../schemas/pod/configuration.ts';
import { secretKind } from '../../schemas/secret.ts';
import { invalid } from '../../schemas/validate.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import { CONFIGURATION_DIGEST, RESTART_ON_CHANGE } from '../../schemas/workload/well-known-keys.ts';
import type { PerformEffect } from '../machines/index.ts';
import {
  type Admission,
  type AdmissionHost,
  type AdmissionRequest,
  type ObserveScope,
  type ReferenceWatch,
  summarize,
} from '../resources/index.ts';
import { decodeRecord, type View } from '../runtime/index.ts';
import { UNKNOWN_OUTCOME } from './create.ts';

/** A write that was lost or refused is repeated after this time. */
const RETRY_MS = 10_000;
/** The objects that an Event names. */
const MAX_NAMED = 5;

type Workload = KubeObject<{ readonly template: PodTemplate }>;
type Source = KubeObject & { readonly data?: unknown; readonly binaryData?: unknown };

/** By UID: the attempts of the last `RETRY_MS` to write a digest. A host that takes over tries at once. */
const attempts = new WeakMap<View, Map<string, { readonly digest: string; readonly at: number }>>();

export interface ConfigurationChanged {
  readonly type: 'configuration.changed';
  readonly digest: string;
}

const isEnabled = ({ metadata }: Workload): boolean => metadata.annotations?.[RESTART_ON_CHANGE] === 'true';

const digestIn = (workload: Workload | undefined): string | undefined =>
  workload?.spec?.template.metadata?.annotations?.[CONFIGURATION_DIGEST];

function sourcesOf(workload: Workload): (ConfigurationSource & { readonly key: string })[] {
  if (!isEnabled(workload)) return [];
  const { namespace = '' } = workload.metadata;
  return configurationSourcesOf(workload.spec!.template.spec!).map((source) => ({
    ...source,
    key: keyOf({ plural: source.plural, namespace, name: source.name }),
  }));
}

/** The UID is part of it, so that someone who can read the workload, but not the Secret, cannot test guesses. */
function digestOfValues({ metadata, data, binaryData }: Source): string {
  return sha256(stableText([metadata.uid, data ?? {}, binaryData ?? {}]));
}

const valuesDigest = summarize(({ record }) => digestOfValues(record.object));

/**
 * Undefined while a required object is missing, as between `delete` and `create`: new pods could not start. `digests`
 * has those of the existing objects, by key.
 */
function digestOf(workload: Workload, digests: (key: string) => string | undefined): string | undefined {
  const sources = sourcesOf(workload);
  if (sources.length === 0 || sources.some(({ key, isOptional }) => !isOptional && !digests(key)))
    return undefined;
  return sha256(stableText(Object.fromEntries(sources.map(({ key }) => [key, digests(key)])))).slice(0, 16);
}

export const configurationWatches: readonly ReferenceWatch<Workload>[] = [configMapKind, secretKind].map(
  (kind) => ({
    kind,
    summary: valuesDigest,
    references: (workload) =>
      sourcesOf(workload).flatMap(({ plural, name }) => (plural === kind.plural ? [name] : [])),
  }),
);

/** Returns nothing between attempts, so a workload whose write is refused still reconciles. */
export function observeConfiguration({
  context: { object },
  view,
  nowMs,
  requeueIn,
}: ObserveScope<{ readonly object: Workload }>): ConfigurationChanged | undefined {
  const digest = digestOf(object, (key) => {
    const entry = view.get(key);
    return entry && valuesDigest(entry);
  });
  if (digest === undefined || digest === digestIn(object)) return undefined;
  const last = attempts.get(view)?.get(object.metadata.uid!);
  const waitMs = last?.digest === digest ? Math.max(0, last.at + RETRY_MS - nowMs) : 0;
  requeueIn(waitMs);
  return waitMs > 0 ? undefined : { type: 'configuration.changed', digest };
}

/** Such as `Secret "db" or ConfigMap "web"`. */
function sourcesText(workload: Workload): string {
  const all = sourcesOf(workload).map(
    ({ plural, name }) => `${plural === 'secrets' ? 'Secret' : 'ConfigMap'} "${name}"`,
  );
  const names = [...new Set(all)];
  const more = names.splice(MAX_NAMED).length;
  return [...names, ...(more > 0 ? [`${more} more`] : [])].join(' or ');
}

export const restartPods: PerformEffect = async ({ digest }: { digest: string }, scope) => {
  const { view, uid, object } = scope;
  const at = scope.world.clock.now();
  const recent = attempts.get(view) ?? new Map<string, { digest: string; at: number }>();
  for (const [key, last] of recent) if (last.at + RETRY_MS <= at) recent.delete(key);
  attempts.set(view, recent.set(uid, { digest, at }));
  const template = { metadata: { annotations: { [CONFIGURATION_DIGEST]: digest } } };
  const what = `the pod template for a change of ${sourcesText(object as Workload)}`;
  try {
    const body = { metadata: { uid }, spec: { template } };
    const written = (await scope.ask(scope.self, { type: 'object.patch', body })) as Workload;
    if (digestIn(written) !== digestIn(object as Workload))
      scope.recordEvent({ type: 'Normal', reason: 'ConfigurationChanged', message: `Updated ${what}` });
  } catch (error) {
    if (hasCode(error, ...UNKNOWN_OUTCOME, 'NOT_FOUND', 'CONFLICT') && !error.details.webhook)
      return undefined;
    const message = `Failed to update ${what}: ${(error as TroupeError).message}`;
    scope.recordEvent({ type: 'Warning', reason: 'FailedRestart', message });
  }
  return undefined;
};

/** A write that leaves the template alone, such as a scale, starts no rollout. */
function needsDigest({ object, oldObject, subresource }: AdmissionRequest<Workload>): boolean {
  if (subresource || !isEnabled(object)) return false;
  return !oldObject || !sameJson(object.spec!.template, oldObject.spec!.template) || !isEnabled(oldObject);
}

/** It reads the store, since a view that is behind would bring an earlier digest back. */
async function setDigest(
  { object, oldObject, warn }: AdmissionRequest<Workload>,
  { bucket }: AdmissionHost,
): Promise<void> {
  const digests = new Map<string, string>();
  await Promise.all(
    [...new Set(sourcesOf(object).map(({ key }) => key))].map(async (key) => {
      const entry = await bucket.get(key, { confirmed: true });
      if (entry?.operation === 'put') digests.set(key, digestOfValues(decodeRecord(entry.value, key).object));
    }),
  );
  const digest = digestOf(object, (key) => digests.get(key)) ?? digestIn(oldObject);
  if (digest === undefined) return;
  if (oldObject && ![undefined, digest, digestIn(oldObject)].includes(digestIn(object)))
    warn('this template is from before a Secret or ConfigMap changed; its pods will read the current values');
  const { template } = object.spec!;
  const annotations = { ...template.metadata?.annotations, [CONFIGURATION_DIGEST]: digest };
  template.metadata = { ...template.metadata, annotations };
}

export const restartOnChange: Admission<Workload> = {
  mutate: (request, host) => (needsDigest(request) ? setDigest(request, host) : undefined),
  validate({ kind, object: { metadata }, subresource }) {
    if (subresource) return;
    const findings = new Findings();
    const field = `metadata.annotations[${RESTART_ON_CHANGE}]`;
    const value = metadata.annotations?.[RESTART_ON_CHANGE] ?? 'false';
    if (value !== 'true' && value !== 'false') findings.unsupported(field, value, ['true', 'false']);
    if (findings.causes.length > 0) throw invalid(kind, metadata.name, findings.causes);
  },
};
