// Spec files share the product's modules, so without this a file would see a cluster's schemas only after another had
// loaded them. specs/system/serve-package.spec.ts runs `troupe/actors` without them.
import '../../schemas/built-in-kinds.ts';
