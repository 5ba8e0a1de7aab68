// The kubectl that specs run: $KUBECTL, else the one that `npm run test:system` installed, else the one on the PATH,
// which may be too old.
import { existsSync } from 'node:fs';
import path from 'node:path';

const INSTALLED = path.join(__dirname, '../../node_modules/.cache/kubectl');

export const kubectl = process.env.KUBECTL || (existsSync(INSTALLED) ? INSTALLED : 'kubectl');
