// The columns of the kinds that users list most, by plural. With these, `troupe get` loads none of a cluster's schemas.
import type { Column } from './column.ts';
import {
  CONFIG_MAP_COLUMNS,
  NAMESPACE_COLUMNS,
  NODE_COLUMNS,
  POD_COLUMNS,
  SECRET_COLUMNS,
  SERVICE_COLUMNS,
} from './core.ts';
import { DEPLOYMENT_COLUMNS } from './workloads.ts';

export const FREQUENT_COLUMNS: ReadonlyMap<string, readonly Column[]> = new Map([
  ['pods', POD_COLUMNS],
  ['nodes', NODE_COLUMNS],
  ['namespaces', NAMESPACE_COLUMNS],
  ['services', SERVICE_COLUMNS],
  ['configmaps', CONFIG_MAP_COLUMNS],
  ['secrets', SECRET_COLUMNS],
  ['deployments', DEPLOYMENT_COLUMNS],
]);
