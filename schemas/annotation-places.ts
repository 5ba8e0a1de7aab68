// Refuses the annotations of workloads in places where they would have no effect. Pure.
import type { Findings } from './findings.ts';
import { TRIAL } from './trial-annotation.ts';
import { RESTART_ON_CHANGE } from './workload/well-known-keys.ts';

/** A workload copies its annotations to its ReplicaSets or ControllerRevisions. */
const PLACES = [
  { annotation: TRIAL, plurals: ['deployments', 'replicasets'], owner: "a Deployment's" },
  {
    annotation: RESTART_ON_CHANGE,
    plurals: ['deployments', 'daemonsets', 'statefulsets', 'replicasets', 'controllerrevisions'],
    owner: "a Deployment's, DaemonSet's or StatefulSet's",
  },
];

/** `path` is that of the metadata. Without `plural`, as in a template, all are refused. */
export function checkAnnotationPlaces(
  { annotations }: { readonly annotations?: Readonly<Record<string, string>> },
  path: string,
  findings: Findings,
  plural = '',
): void {
  for (const { annotation, plurals, owner } of PLACES)
    if (annotations?.[annotation] !== undefined && !plurals.includes(plural))
      findings.forbidden(`${path}.annotations[${annotation}]`, `may only be set in ${owner} own metadata`);
}
