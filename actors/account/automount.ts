// The projected volume that gives a pod its API token, the certificate authority and its namespace. Pure.
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import { DEFAULT_ACCOUNT } from '../../schemas/service-account.ts';

/** The lifetime by which Kubernetes recognizes an automounted token. */
export const AUTOMOUNT_SECONDS = 3_607;

/** Pods stored before ServiceAccounts existed may name none. */
export function accountOf(spec: PodSpec | undefined): string {
  return spec?.serviceAccountName || DEFAULT_ACCOUNT;
}
