// The result of a bulk method, also if the operation has failed for some actors.
import type { BulkProgress } from '../../client/bulk-operations.ts';

export function resultOf(operation: Promise<BulkProgress>): Promise<BulkProgress> {
  return operation.catch((error) => error.result ?? Promise.reject(error));
}
