// The kinds of which an update must name the version that it replaces. They are those whose strategy in kube-apiserver
// allows no unconditional update.
import { TroupeError } from './errors.ts';
import { causesText } from './findings.ts';
import type { Kind } from './kind.ts';
import { detailsOf, qualifiedName } from './qualified-resource.ts';

/** The snapshot kinds are custom resources in Kubernetes. */
const BUILT_IN = new Set([
  ...['apiservices', 'customresourcedefinitions', 'leases', 'poddisruptionbudgets', 'runtimeclasses'],
  ...['mutatingwebhookconfigurations', 'validatingwebhookconfigurations'],
  ...['validatingadmissionpolicies', 'validatingadmissionpolicybindings'],
  ...['csidrivers', 'csinodes', 'csistoragecapacities', 'volumeattachments'],
  ...['volumesnapshots', 'volumesnapshotclasses', 'volumesnapshotcontents'],
]);

/** Only a custom kind has its group in its plural. As in Kubernetes, the version "0" counts as none. */
export function lacksResourceVersion({ plural }: Pick<Kind, 'plural'>, version: string | undefined): boolean {
  return (BUILT_IN.has(plural) || plural.includes('_')) && (!version || version === '0');
}

export function missingResourceVersion(id: { readonly plural: string; readonly name: string }): TroupeError {
  const message = 'Invalid value: 0: must be specified for an update';
  const causes = [{ reason: 'FieldValueInvalid', message, field: 'metadata.resourceVersion' }];
  const text = `${qualifiedName(id)} is invalid: ${causesText(causes)}`;
  return new TroupeError('INVALID', text, { details: { ...detailsOf(id), causes } });
}
