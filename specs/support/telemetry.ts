// Reads Prometheus text and span trees.

/** The sum of the series with this name and at least these labels; undefined if there is none. */
export function metric(text: string, name: string, labels: Record<string, string> = {}): number | undefined {
  const lines = text.split('\n').filter((line) => line.startsWith(`${name} `) || line.startsWith(`${name}{`));
  const expected = Object.entries(labels).map(([label, value]) => `${label}="${value}"`);
  const found = lines.filter((line) => expected.every((pair) => line.includes(pair)));
  return found.length === 0
    ? undefined
    : found.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0);
}

export interface SeenSpan {
  readonly name: string;
  readonly traceId: string;
  readonly spanId: string;
  readonly parentId: string | undefined;
  readonly attributes: Record<string, unknown>;
}

/** The span and its ancestors, the root first. */
export function ancestry(spans: readonly SeenSpan[], span: SeenSpan): SeenSpan[] {
  const parent = spans.find(({ spanId, traceId }) => spanId === span.parentId && traceId === span.traceId);
  return [...(parent ? ancestry(spans, parent) : []), span];
}

/** The first words of a chain's span names, without repeats in a row: `api deployments replicasets …`. */
export function stages(chain: readonly SeenSpan[]): string {
  const words = chain.map(({ name }) => name.split(' ')[0]);
  return words.filter((word, index) => word !== words[index - 1]).join(' ');
}

export function webDeployment(name: string, replicas = 1, container: object = { image: 'web' }) {
  const labels = { app: name };
  const spec = { terminationGracePeriodSeconds: 1, containers: [{ name: 'main', ...container }] };
  return {
    apiVersion: 'apps/v1',
    kind: 'Deployment',
    metadata: { name },
    spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
  };
}
