// The lookups of kind-table.ts, with the schemas of a cluster's kinds registered.

import './built-in-kinds.ts';

export type { Kind } from './kind.ts';
export {
  BUILT_IN,
  exactPlural,
  findKind,
  isSharedName,
  KindTable,
  kindOf,
  kindOfPlural,
  SECRET_PLURAL,
  ServedKinds,
} from './kind-table.ts';
