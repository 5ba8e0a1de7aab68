// Computes a pod's hostname and its fully qualified name in the cluster domain, by kubelet's rules. Pure.
import type { Pod } from '../../../../schemas/pod/kind.ts';

/** Maximum lengths of a DNS label and of a Linux hostname. */
const LABEL_LENGTH = 63;
const HOSTNAME_LENGTH = 64;

/** `spec.hostname` or the pod's name, truncated to one DNS label. */
export function hostnameOf({ metadata, spec }: Pod): string {
  const name = spec?.hostname || metadata.name;
  return name.length <= LABEL_LENGTH ? name : name.slice(0, LABEL_LENGTH).replace(/[-.]+$/, '');
}

/** `web.shop.default.svc.cluster.local`; undefined for a pod without a subdomain. */
export function qualifiedNameOf(pod: Pod, clusterDomain: string): string | undefined {
  const { subdomain } = pod.spec!;
  if (!subdomain) return undefined;
  return `${hostnameOf(pod)}.${subdomain}.${pod.metadata.namespace ?? 'default'}.svc.${clusterDomain}`;
}

/** The hostname to set in the kernel. Throws a RangeError if `setHostnameAsFQDN` is set and the name is too long. */
export function kernelHostname(pod: Pod, clusterDomain: string): string {
  const fqdn = pod.spec!.setHostnameAsFQDN ? qualifiedNameOf(pod, clusterDomain) : undefined;
  if (fqdn === undefined) return hostnameOf(pod);
  if (fqdn.length <= HOSTNAME_LENGTH) return fqdn;
  throw new RangeError(
    'Failed to construct FQDN from pod hostname and cluster domain, FQDN ' +
      `${fqdn} is too long (${HOSTNAME_LENGTH} characters is the max, ${fqdn.length} characters requested)`,
  );
}
