// Lists the differences between the objects that Helm and a simulated release leave in a cluster.
import { COMPARED_KINDS } from './real-helm.ts';

/** What a cluster allocates, and what Helm, `apply` and controllers record about an object. */
const IGNORED = new RegExp(
  '(^|\\.)status\\.|^metadata\\.(?!labels|annotations)|^spec\\.(clusterIPs|volumeName)|nodePort$|controller-uid$|' +
    '^metadata.*(troupe\\.dev/|meta\\.helm\\.sh/|/managed-by$|\\.(kubectl|deployment|pv|volume|volume\\.beta)\\.kubernetes\\.io/)',
);

/** Only one of the servers stores the zero value of these. */
const ZERO_DEFAULTS = /\.(manualSelector|partition)$/;

function* leavesOf(value: unknown, path: string): Iterable<[string, unknown]> {
  if (typeof value !== 'object') yield [path, value];
  else
    for (const [key, child] of Object.entries(value ?? {}))
      yield* leavesOf(child, path ? `${path}.${key}` : key);
}

/** A simulation has no values of Secrets, and its own addresses and default class. */
function fieldsOf(object: any): Record<string, unknown> {
  const isHidden = (path: string, value: unknown) =>
    object.kind === 'Secret'
      ? /^(data|metadata\.annotations)/.test(path)
      : /^spec\.(clusterIP|storageClassName)$/.test(path) && value !== 'None';
  const leaves = [...leavesOf(object, '')].filter(
    ([path, value]) => !IGNORED.test(path) && (value || !ZERO_DEFAULTS.test(path)),
  );
  return Object.fromEntries(leaves.map(([path, value]) => [path, isHidden(path, value) ? 'set' : value]));
}

export function differences(helm: readonly any[], simulated: readonly any[], namespace: string): string[] {
  const isCompared = ({ kind, metadata: { name, namespace: own } }: any) =>
    COMPARED_KINDS.includes(kind) &&
    (own ?? name).includes(namespace) &&
    !['default', 'kube-root-ca.crt'].includes(name);
  const [left, right] = [helm, simulated].map((all) =>
    Object.fromEntries(
      all.filter(isCompared).map((one) => [`${one.kind} ${one.metadata.name}`, fieldsOf(one)]),
    ),
  );
  return Object.keys({ ...left, ...right }).flatMap((label) => {
    const [real, own] = [left![label], right![label]];
    if (!real || !own) return `${label}: only ${real ? 'with Helm' : 'simulated'}`;
    return Object.keys({ ...real, ...own })
      .filter((path) => real[path] !== own[path])
      .map(
        (path) =>
          `${label}: ${path} is ${JSON.stringify(real[path])} with Helm, not ${JSON.stringify(own[path])}`,
      );
  });
}
