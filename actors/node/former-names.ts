// COMPAT(0.3.0): the names that the context fields of a Node had in record version 1.
import { renameFields } from '../runtime/index.ts';
import type { NodeContext } from './context.ts';

export const nodeFields = renameFields<NodeContext>({
  heldAt: 'grantedAt',
  contested: 'contender',
  described: 'reportedStatus',
});
