// The progress of the upgrade of a hosted kind's actors. One replica reports it in an annotation of the kind's
// CustomResourceDefinition, and the condition `Upgraded` shows it. Pure.

import { orElse } from '../errors.ts';
import type { KubeObject } from '../object.ts';
import { releasesOf } from './releases.ts';

export const UPGRADE_PROGRESS = 'troupe.dev/upgrade';
export const UPGRADED = 'Upgraded';

const PHASES = ['Pending', 'MixedReleases', 'Upgrading', 'Rewriting', 'Complete'] as const;
const NAMES_SHOWN = 3;

export interface UpgradeProgress {
  /**
   * `Upgrading` changes the objects that readers see. `Rewriting` only stores the other records in the newest version.
   */
  readonly phase: (typeof PHASES)[number];
  /** The digest of the release to which the actors are upgraded. */
  readonly release: string;
  /** The serial of the last release that had started. A later one with another digest begins a new upgrade. */
  readonly serial: number;
  /** The replica that does the work. */
  readonly by?: string;
  /** A record version that every replica reads. */
  readonly version: number;
  /** The records that this phase has read, and those of them that it has stored again. */
  readonly checked: number;
  readonly upgraded: number;
  /** The actors that are paused or cannot be upgraded, and the first of them as `namespace/name`. */
  readonly skipped: number;
  readonly skippedNames: readonly string[];
}

const parsed = new WeakMap<object, UpgradeProgress | undefined>();

/** Undefined if the kind has had only one release. */
export function upgradeProgressOf(definition: KubeObject | undefined): UpgradeProgress | undefined {
  const annotations = definition?.metadata.annotations;
  if (!annotations) return undefined;
  if (!parsed.has(annotations)) {
    const text = annotations[UPGRADE_PROGRESS];
    const stored = text === undefined ? undefined : parseUpgradeProgress(text);
    const { checked, started } = releasesOf(definition);
    const isTracked = checked && (stored || started.some(({ digest }) => digest !== checked.digest));
    const current = stored && isCurrent(stored, definition) ? stored : undefined;
    parsed.set(annotations, current ?? (isTracked ? pendingUpgrade(definition) : undefined));
  }
  return parsed.get(annotations);
}

/** Undefined if it is not well-formed. */
export function parseUpgradeProgress(text: string): UpgradeProgress | undefined {
  return orElse(undefined, () => {
    const progress: UpgradeProgress = JSON.parse(text);
    const { phase, release, serial, version, checked, upgraded, skipped, skippedNames } = progress;
    const isValid =
      PHASES.includes(phase) &&
      [serial, version, checked, upgraded, skipped].every(Number.isInteger) &&
      [release, ...skippedNames].every((one) => typeof one === 'string');
    return isValid && Array.isArray(skippedNames) ? progress : undefined;
  });
}

/** The upgrade to the release that started last, before any replica has worked on it. */
export function pendingUpgrade(definition: KubeObject | undefined): UpgradeProgress {
  const { checked, started } = releasesOf(definition);
  return {
    phase: 'Pending',
    release: checked?.digest ?? '',
    serial: Math.max(0, ...started.map(({ serial }) => serial)),
    version: 1,
    checked: 0,
    upgraded: 0,
    skipped: 0,
    skippedNames: [],
  };
}

export function isCurrent({ serial, release }: UpgradeProgress, definition: KubeObject | undefined): boolean {
  return releasesOf(definition).started.every((one) => one.serial <= serial || one.digest === release);
}

/** True if each stored object is as the running release shows it, apart from those of the skipped actors. */
export function isReadable({ phase }: UpgradeProgress): boolean {
  return phase === 'Rewriting' || phase === 'Complete';
}

/** True also for a kind that has had only one release. */
export function isUpgraded(definition: KubeObject): boolean {
  return (upgradeProgressOf(definition)?.phase ?? 'Complete') === 'Complete';
}

export function upgradeText(progress: UpgradeProgress): string {
  const { checked, upgraded, version } = progress;
  switch (progress.phase) {
    case 'Pending':
      return 'no replica has begun the upgrade';
    case 'MixedReleases':
      return 'replicas of several releases are running';
    case 'Upgrading':
      return `${checked} actors are checked, and ${upgraded} of them upgraded`;
    case 'Rewriting':
      return version > 1
        ? `${checked} records are checked, and ${upgraded} of them stored in version ${version}`
        : 'the records wait until every replica reads their new version';
    case 'Complete':
      return skippedText(progress) ?? 'every actor is upgraded';
  }
}

/** Undefined if none is skipped. With a namespace, it names no actor of another. */
export function skippedText({ skipped, skippedNames }: UpgradeProgress, namespace = ''): string | undefined {
  const names = skippedNames.filter((path) => !namespace || path.startsWith(`${namespace}/`));
  const count = names.length + skipped - skippedNames.length;
  if (count === 0) return undefined;
  const shown = [
    ...names.slice(0, NAMES_SHOWN),
    ...(count > Math.min(names.length, NAMES_SHOWN) ? ['...'] : []),
  ];
  const actors = count === 1 ? '1 actor is' : `${count} actors are`;
  return `${actors} paused or failing, and not upgraded: ${shown.join(', ')}`;
}

/** Undefined if the kind has had only one release. */
export function upgradedCondition(definition: KubeObject) {
  const progress = upgradeProgressOf(definition);
  if (!progress) return undefined;
  const isComplete = progress.phase === 'Complete';
  return {
    type: UPGRADED,
    status: isComplete ? 'True' : 'False',
    reason: isComplete && progress.skipped > 0 ? 'ActorsSkipped' : progress.phase,
    message: upgradeText(progress),
  };
}
