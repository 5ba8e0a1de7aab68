// Lists the ConfigMaps and Secrets that a pod refers to.

export interface Reference {
  readonly kind: 'ConfigMap' | 'Secret';
  readonly name: string;
  readonly key?: string;
  readonly path: string;
}

/** The ConfigMaps and Secrets that a pod cannot start without: in env, envFrom, volumes and projections. */
export function* referencesIn(value: unknown, path: string, withOptional = false): Iterable<Reference> {
  if (typeof value !== 'object' || value === null) return;
  for (const [field, child] of Object.entries(value)) {
    const childPath = Array.isArray(value) ? `${path}[${field}]` : `${path}.${field}`;
    const kind = /^(configMap|secret)(KeyRef|Ref)?$/.exec(field)?.[1];
    if (!kind || typeof child !== 'object') {
      yield* referencesIn(child, childPath, withOptional);
    } else if (child && (withOptional || !child.optional)) {
      const base = {
        kind: kind === 'secret' ? 'Secret' : 'ConfigMap',
        name: child.secretName ?? child.name,
      } as const;
      yield { ...base, key: child.key, path: childPath };
      for (const [index, item] of [child.items ?? []].flat().entries())
        yield { ...base, key: item?.key, path: `${childPath}.items[${index}]` };
    }
  }
}
