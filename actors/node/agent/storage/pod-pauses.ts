// Records which pods are paused for a snapshot, so that a pause does not count as a failed probe.

export class PodPauses {
  /** By the UID of a paused pod: resolves when it continues. */
  private readonly paused = new Map<string, Promise<unknown>>();
  private begun = 0;

  /** Records that the pods are paused until `pause` settles. */
  during<T>(pods: readonly string[], pause: Promise<T>): Promise<T> {
    const done = pause.finally(() => {
      for (const uid of pods) this.paused.delete(uid);
    });
    const resumed = done.catch(() => {});
    for (const uid of pods) this.paused.set(uid, resumed);
    this.begun += 1;
    return done;
  }

  /** Undefined unless the pod is paused now. */
  resumptionOf(uid: string): Promise<unknown> | undefined {
    return this.paused.get(uid);
  }

  /** The number of pauses that have begun on this node. */
  get count(): number {
    return this.begun;
  }
}
