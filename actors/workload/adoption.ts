// Adoption and release by labels: a workload becomes the controller of the orphans that its selector matches, and
// releases the objects whose labels no longer match.

import type { Kind } from '../../schemas/kind.ts';
import { controlledBy, controllerOf } from '../../schemas/owner.ts';
import { matches } from '../../schemas/selector.ts';
import { budgetSelector } from '../pod/disruption/observe.ts';
import {
  type ActorContext,
  type DependentsOutdated,
  type ObserveScope,
  outdated,
  patchMetadata,
  type SelectorWatch,
  summarize,
} from '../resources/index.ts';
import type { ViewEntry } from '../runtime/index.ts';

/** The part of a summary that adoption reads. */
export interface Adoptable {
  readonly labels: Readonly<Record<string, string>>;
  /** Terminating or finished. */
  readonly isInactive: boolean;
}

export class Adoption {
  /** The watch for matching orphans. The workload adds it to its `watches`. */
  readonly orphans: SelectorWatch;
  private readonly summary: (entry: ViewEntry) => Adoptable;
  private readonly finalizer: string | undefined;

  /** `finalizer` is added to each adopted object, and removed from each released one. */
  constructor(kind: Kind, summary: (entry: ViewEntry) => Adoptable, finalizer?: string) {
    this.summary = summary;
    this.finalizer = finalizer;
    const filter = summarize((entry) => !controllerOf(entry.record.object) && !summary(entry).isInactive);
    this.orphans = { kind, selector: budgetSelector, filter };
  }

  /**
   * Returns the adoptions and releases that are due, or undefined if there are none. The workload must not count its
   * objects until then.
   */
  observe(
    scope: ObserveScope<ActorContext>,
    owned: readonly ViewEntry[],
    mayAdopt: (orphan: ViewEntry) => boolean = () => true,
  ): DependentsOutdated | undefined {
    const selector = budgetSelector(scope.context.object);
    const shouldRelease = ({ isInactive: isLeaving, labels }: Adoptable) =>
      !isLeaving && !matches(selector, labels);
    const reference = controlledBy(scope.context.object);
    const change = (entry: ViewEntry, isAdopted: boolean) => {
      const { ownerReferences = [], finalizers = [] } = entry.record.object.metadata;
      const others = ownerReferences.filter(({ uid }) => uid !== reference.uid);
      const { finalizer } = this;
      const rest = finalizers.filter((name) => name !== finalizer);
      return patchMetadata(entry, {
        ownerReferences: isAdopted ? [...others, reference] : others,
        ...(finalizer && { finalizers: isAdopted ? [...rest, finalizer] : rest }),
      });
    };
    return outdated([
      ...scope
        .watched(this.orphans)
        .filter(mayAdopt)
        .map((entry) => change(entry, true)),
      ...owned.filter((entry) => shouldRelease(this.summary(entry))).map((entry) => change(entry, false)),
    ]);
  }
}
