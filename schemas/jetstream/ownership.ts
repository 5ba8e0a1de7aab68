// Who manages a stream or consumer. The end of its description names the object that does. That is the only proof of
// ownership: it exists on every server version, is written in the same request as the stream, and outlives the object
// and the cluster's store.

const OWNER = / ?\[managed by Troupe: (\S+) (\S+)\]$/;

export interface Owner {
  readonly cluster: string;
  /** The key of the object's record. */
  readonly key: string;
}

export function ownerIn(description: unknown): Owner | undefined {
  const [, cluster, key] = OWNER.exec(String(description)) ?? [];
  return cluster && key ? { cluster, key } : undefined;
}

export function withOwner(description: string, { cluster, key }: Owner): string {
  return `${description} [managed by Troupe: ${cluster} ${key}]`.trimStart();
}

export function withoutOwner(description: unknown): string {
  return String(description ?? '').replace(OWNER, '');
}
