// Follows the Jobs of a run's manifests and steps. It remembers a failure, because a Job's TTL can delete it at once.
import type { KubeObject } from '../../schemas/object.ts';
import type { InvariantSpec } from '../scenarios/scenario.ts';
import type { Check, Problem } from './check.ts';
import { hasCondition, isKind, type KindsByName, labelOf, type ObjectIndex, pathOf } from './objects.ts';
import type { RunProblem } from './result.ts';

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

  /** The failed Jobs, for a run that does not check `jobs-succeed`. */
  findings(): RunProblem[] {
    return this.failures.map(({ message, name }) => ({ type: 'jobs-succeed', message, name }));
  }

  /** The Jobs that have no result from this run. */
  gaps(): RunProblem[] {
    return [...new Set([...this.#jobs(), ...this.#unfinished.values()])].flatMap((job) => {
      const isEarlier = this.#earlier.has(job.metadata.uid);
      if (!isEarlier && (hasEnded(job) || job.spec?.suspend)) return [];
      const text = isEarlier
        ? 'had ended before the run, so it did not run again. Delete it first'
        : 'did not finish, so its result is unknown. Give it more time';
      return { type: 'unfinished', name: `unfinished:${pathOf(job)}`, message: `${labelOf(job)} ${text}` };
    });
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
    const related = [subject, ...pods.map(labelOf)];
    this.#failures.set(subject, { subject, message, related, name: nameOf(job) });
  }
}

function nameOf(job: Job): string {
  return `job:${pathOf(job)}`;
}

function hasEnded(job: Job): boolean {
  return hasCondition(job, 'Complete') || hasCondition(job, 'Failed');
}
