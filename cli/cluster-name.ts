// Checks the name of a cluster before a command creates anything under it.
import { CLUSTER_NAME_RULE, isClusterName } from '../messaging/subjects.ts';
import { UsageError } from './errors.ts';

export function parseClusterName(name: string, command: string): string {
  if (isClusterName(name)) return name;
  throw new UsageError(`invalid --cluster "${name}": must be ${CLUSTER_NAME_RULE}`, command);
}
