// `node setup/assets.mjs`: adds the assets and bundles to dist. `npm run build` runs it after the compiler.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundle } from './bundle.mjs';
import { completeDist } from './dist.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
completeDist(root);
await bundle(root);
