// Follows the Jobs of a run's manifests and steps. It remembers a failure, because a Job's TTL can delete it at once.
import type { KubeObject } from '../../schemas/object.ts';
import type { InvariantSpec } from '../scenarios/scenario.ts';
import type { Check, Problem } from './check.ts';
import { hasCondition, isKind, type KindsByName, labelOf, type ObjectIndex, pathOf } from './objects.ts';

type Job = KindsByName['Job'];

export class JobWatch {
  readonly #objects: ObjectIndex;
  readonly #paths = new Set<string>();
  /** The UIDs of the Jobs that had ended before the run. Applying them again does not run them. */
  readonly #earlier: ReadonlySet<string | undefined>;
  readonly #failures = new Map<string, Problem>();
  /** By UID, the last version of each Job that has changed and not ended, even if it was deleted. */
  readonly #unfinished = new Map<string | undefined, Job>();

  /** Call it before the manifests are applied. */
  constructor(objects: ObjectIndex, manifests: readonly KubeObject[]) {
    this.#objects = objects;
    this.follow(manifests);
    this.#earlier = new Set(
      this.#jobs()
        .filter(hasEnded)
        .map(({ metadata }) => metadata.uid),
    );
    objects.onChange(({ object }) => isKind(object, 'Job') && this.#note(object));
  }

  /** Adds the Jobs among manifests that are about to be applied. */
  follow(manifests: readonly KubeObject[]): void {
    for (const { metadata } of manifests.filter((object) => object?.kind === 'Job'))
      this.#paths.add(`${metadata?.namespace || 'default'}/${metadata?.name}`);
  }

  get failures(): Problem[] {
    return [...this.#failures.values()];
  }

  get isAnyRunning(): boolean {
    return this.#jobs().some((job) => !hasEnded(job) && !job.spec?.suspend);
  }

  check({ id, name, type }: InvariantSpec): Check {
    return {
      id,
      name: name ?? type,
      mode: 'always',
      limitMs: 0,
      problems: () => this.failures,
    };
  }

  /** For a run that passed: one warning for each Job that did not succeed in it. */
  warnings(): string[] {
    const failed = this.failures.map(
      ({ message }) => `${message}. To fail the run, add the invariant jobs-succeed`,
    );
    const undecided = [...new Set([...this.#jobs(), ...this.#unfinished.values()])].flatMap((job) => {
      if (this.#earlier.has(job.metadata.uid))
        return `${labelOf(job)} had ended before the run, so it did not run again`;
      return hasEnded(job) ? [] : `${labelOf(job)} did not finish, so its result is unknown`;
    });
    return [...failed, ...undecided];
  }

  #jobs(): Job[] {
    return this.#objects.list('Job').filter((job) => this.#paths.has(pathOf(job)));
  }

  #note(job: Job): void {
    if (!this.#paths.has(pathOf(job))) return;
    if (hasEnded(job)) this.#unfinished.delete(job.metadata.uid);
    else this.#unfinished.set(job.metadata.uid, job);
    const subject = labelOf(job);
    const failed = job.status?.conditions?.find(({ type, status }) => type === 'Failed' && status === 'True');
    if (!failed || this.#earlier.has(job.metadata.uid) || this.#failures.has(subject)) return;
    const pods = this.#objects.list('Pod').filter((pod) => this.#objects.controllersOf(pod).includes(job));
    const message = `${subject} failed: ${failed.message ?? failed.reason}`;
    this.#failures.set(subject, { subject, message, related: [subject, ...pods.map(labelOf)] });
  }
}

function hasEnded(job: Job): boolean {
  return hasCondition(job, 'Complete') || hasCondition(job, 'Failed');
}
