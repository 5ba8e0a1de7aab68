// The Service kind, v1: a stable name and IP address for a set of pods.

import { SERVICE_COLUMNS } from '../columns/core.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { serviceNameErrors } from '../names.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { serviceDefaults } from './defaults.ts';
import { isDnsPlaceholder } from './dns-service.ts';
import { prepareServiceUpdate } from './prepare-update.ts';
import { checkService } from './rules.ts';
import { type ServiceSpec, type ServiceStatus, serviceSpec, serviceStatus } from './spec.ts';
import { checkServiceUpdate } from './update-rules.ts';

export type Service = KubeObject<ServiceSpec, ServiceStatus>;

export const serviceKind: Kind<'services', Service> = {
  kind: 'Service',
  apiVersion: 'v1',
  plural: 'services',
  singular: 'service',
  shortNames: ['svc'],
  namespaced: true,
  categories: ['all'],
  columns: SERVICE_COLUMNS,
  codec: meta(
    objectOf('Service', 'v1', serviceSpec, serviceStatus),
    'A stable name and IP address for the selected pods.',
  ),
  selectableFields: ['spec.clusterIP', 'spec.type'],
  nameErrors: serviceNameErrors,
  defaults: serviceDefaults,
  rules: checkService,
  prepareUpdate: prepareServiceUpdate,
  updateRules: checkServiceUpdate,
  isPlaceholder: isDnsPlaceholder,
};
