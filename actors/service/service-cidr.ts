// The ServiceCIDR and IPAddress kinds. The default ServiceCIDR shows the cluster's range; the rest are only stored.
import {
  DEFAULT_SERVICE_CIDR,
  ipAddressKind,
  type ServiceCIDR,
  serviceCidrKind,
} from '../../schemas/service/service-cidr.ts';
import type { State } from '../machines/index.ts';
import { type ActorDefinition, defaultObjects, passiveActor } from '../resources/index.ts';
import type { ServiceRanges } from './cluster-ranges.ts';

export function serviceCidrDefinitions({ network }: ServiceRanges): ActorDefinition[] {
  const { apiVersion, kind, plural } = serviceCidrKind;
  const own = { apiVersion, kind, metadata: { name: DEFAULT_SERVICE_CIDR }, spec: { cidrs: [network] } };
  const status = ({ context: { object } }: State<{ object: ServiceCIDR }>) => {
    const ready =
      object.spec!.cidrs.join() === network
        ? { status: 'True', reason: 'Ready', message: 'Kubernetes default Service CIDR is ready' }
        : { status: 'False', reason: 'NotSupported', message: `Services get addresses only from ${network}` };
    return {
      conditions: [{ type: 'Ready', ...ready, lastTransitionTime: object.metadata.creationTimestamp }],
    };
  };
  return [
    { ...passiveActor(serviceCidrKind), status, beforeRequest: defaultObjects(plural, [own]) },
    passiveActor(ipAddressKind),
  ];
}
