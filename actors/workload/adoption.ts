// Adoption and release by labels: a workload becomes the controller of the orphans that its selector matches, and
// releases the objects whose labels no longer match.
import { idOfKey } from '../../messaging/identity.ts';
import type { Kind } from '../../schemas/kind.ts';
import { controlledBy, controllerOf } from '../../schemas/owner.ts';
import { matches } from '../../schemas/selector.ts';
import { selectorIn } from '../disruption/budgets.ts';
import type { ActorContext, EffectScope } from '../kernel/definition.ts';
import type { ObserveScope } from '../kernel/dispatch/observation.ts';
import { summarize } from '../kernel/dispatch/view-index.ts';
import type { SelectorWatch } from '../kernel/dispatch/watch.ts';
import type { Seen } from '../kernel/view.ts';
import { inBatches } from './batches.ts';

/** An adoption that had no effect is tried again after this time. */
const RETRY_MS = 1_000;

/** The part of a summary that adoption reads. */
export interface Adoptable {
  readonly labels: Readonly<Record<string, string>>;
  /** Terminating or finished. */
  readonly isLeaving: boolean;
}

/** Objects whose controller has to change, each with the revision that was observed. */
export interface OwnershipChanged {
  readonly type: 'ownership.changed';
  readonly changes: readonly {
    readonly key: string;
    readonly revision: number;
    readonly isAdopted: boolean;
  }[];
}

export class Adoption {
  /** For the `watches` of the workload. */
  readonly orphans: SelectorWatch;
  private readonly summary: (entry: Seen) => Adoptable;

  constructor(kind: Kind, summary: (entry: Seen) => Adoptable) {
    this.summary = summary;
    const filter = summarize((entry) => !controllerOf(entry.record.object) && !summary(entry).isLeaving);
    this.orphans = { kind, selector: selectorIn, filter };
  }

  /** Undefined when `owned` is exactly what the workload should control. Until then it must not count them. */
  observe(
    scope: ObserveScope<ActorContext>,
    owned: readonly Seen[],
    mayAdopt: (orphan: Seen) => boolean = () => true,
  ): OwnershipChanged | undefined {
    const selector = selectorIn(scope.context.object);
    const isStray = ({ isLeaving, labels }: Adoptable) => !isLeaving && !matches(selector, labels);
    const change =
      (isAdopted: boolean) =>
      ({ key, revision }: Seen) => ({ key, revision, isAdopted });
    const changes = [
      ...scope.watched(this.orphans).filter(mayAdopt).map(change(true)),
      ...owned.filter((entry) => isStray(this.summary(entry))).map(change(false)),
    ];
    if (changes.length === 0) return undefined;
    scope.requeueIn(RETRY_MS);
    return { type: 'ownership.changed', changes };
  }
}

/** Patches at the observed revision only, so that two workloads never both adopt an object. */
export async function changeOwnership({ changes }: OwnershipChanged, scope: EffectScope): Promise<undefined> {
  await inBatches(scope, changes, async ({ key, revision, isAdopted }) => {
    const entry = scope.view.get(key);
    if (entry?.revision !== revision) return;
    const { uid, ownerReferences = [] } = entry.record.object.metadata;
    const others = ownerReferences.filter((reference) => reference.uid !== scope.uid);
    const metadata = { uid, ownerReferences: isAdopted ? [...others, controlledBy(scope.object)] : others };
    const options = { resourceVersion: String(revision) };
    await scope
      .ask(idOfKey(key), { type: 'object.patch', body: { metadata } }, { options })
      .catch((error) => {
        scope.world.trace.log('info', 'owner references not changed', { key, message: String(error) });
      });
  });
}
