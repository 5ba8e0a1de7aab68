// Tracks the nominated pods on a host: those in its view, and those that it is about to store. Pure.
import type { KubeObject } from '../../schemas/object.ts';
import type { PodContext } from './context.ts';
import type { PodInfo } from './scheduling/pod-info.ts';
import type { NominatedPod } from './scheduling/scheduler-snapshot.ts';

const NONE: readonly NominatedPod[] = [];

export function isNominated({ metadata, spec, status }: KubeObject): boolean {
  return (
    status?.nominatedNodeName !== undefined && !spec?.nodeName && metadata.deletionTimestamp === undefined
  );
}

export function toNominatedPod(
  key: string,
  pod: PodInfo,
  victims: PodContext['victims'],
  since: number,
): NominatedPod {
  return { ...pod, key, node: pod.nominated!, since, victims: (victims ?? []).map(({ uid }) => uid) };
}

export class Nominations {
  private readonly byKey = new Map<string, NominatedPod>();
  private readonly byNode = new Map<string, readonly NominatedPod[]>();
  /** For a nomination that is not stored yet, the revision of the record that was being scheduled. */
  private readonly assumed = new Map<string, number>();

  all(): Iterable<NominatedPod> {
    return this.byKey.values();
  }

  onNode(node: string): readonly NominatedPod[] {
    return (this.byNode.size > 0 && this.byNode.get(node)) || NONE;
  }

  /** Counts a nomination until the view shows a record of the pod that is newer than `fence`. */
  assume(pod: NominatedPod, fence: number): void {
    this.set(pod.key, pod);
    this.assumed.set(pod.key, fence);
  }

  /** Applies a change of the view. Returns the nodes whose nominations changed. */
  applyChange(key: string, pod: NominatedPod | undefined, revision: number): readonly string[] {
    if (this.byKey.size === 0 && !pod) return [];
    if (revision <= (this.assumed.get(key) ?? 0)) return [];
    const wasAssumed = this.assumed.delete(key);
    const before = this.byKey.get(key);
    this.set(key, pod);
    if (!wasAssumed && before?.node === pod?.node) return [];
    return [before?.node, pod?.node].filter((node) => node !== undefined);
  }

  private set(key: string, pod: NominatedPod | undefined): void {
    const before = this.byKey.get(key);
    if (before) {
      const rest = this.onNode(before.node).filter((one) => one !== before);
      if (rest.length > 0) this.byNode.set(before.node, rest);
      else this.byNode.delete(before.node);
      this.byKey.delete(key);
    }
    if (!pod) return;
    const isSame = before?.uid === pod.uid && before.node === pod.node;
    const next = isSame ? { ...pod, since: Math.min(before.since, pod.since) } : pod;
    this.byKey.set(key, next);
    this.byNode.set(pod.node, [...this.onNode(pod.node), next]);
  }
}
