// `node setup/assets.mjs`, run by `npm run build` after the compiler: completes dist with what the compiler does not make.
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { bundle } from './bundle.mjs';
import { completeDist } from './dist.mjs';

const root = join(dirname(fileURLToPath(import.meta.url)), '..');
completeDist(root);
await bundle(root);
