// The selectors of all Services, indexed by one of their labels, to find the pods that share a pod's Services. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import { compileLabelSelector, type Labels, type PodSet, podSet, type SelectablePod } from './pod-set.ts';

const termOf = (namespace: string, [key, value]: [string, string]) => `${namespace} ${key}=${value}`;

export class ServiceSelectors {
  private readonly terms = new Map<string, string>();
  private readonly byTerm = new Map<string, Map<string, Labels>>();

  set(key: string, service: KubeObject | undefined): void {
    const former = this.terms.get(key);
    if (former !== undefined) {
      this.terms.delete(key);
      this.byTerm.get(former)!.delete(key);
      if (this.byTerm.get(former)!.size === 0) this.byTerm.delete(former);
    }
    const selector = service?.spec?.selector ?? {};
    const [first] = Object.entries(selector);
    if (!first) return;
    const term = termOf(service!.metadata.namespace ?? '', first);
    this.terms.set(key, term);
    this.byTerm.set(term, (this.byTerm.get(term) ?? new Map()).set(key, selector));
  }

  /** The pods that all of this pod's Services select; undefined if it has none. */
  podsOfSameServices({ namespace, labels }: SelectablePod): PodSet | undefined {
    if (this.byTerm.size === 0) return undefined;
    const matching = Object.entries(labels)
      .flatMap((label) => [...(this.byTerm.get(termOf(namespace, label))?.values() ?? [])])
      .filter((selector) => Object.entries(selector).every(([key, value]) => labels[key] === value));
    if (matching.length === 0) return undefined;
    const selectors = [compileLabelSelector({ matchLabels: Object.assign({}, ...matching) })];
    return podSet({
      namespaces: [namespace],
      namespaceSelector: undefined,
      selectors,
      excludeTerminating: true,
    });
  }
}
