// Runs the preview service on real containers, as root. When it exits, the previews
// keep running, and the next start adopts them.
import { startPreviews } from './previews.ts';

const { DIRECTORY: directory = '/var/lib/previews', PORT = '3000', MIRROR } = process.env;
const registryMirrors = MIRROR ? { _default: MIRROR } : undefined;
const previews = await startPreviews({ runtime: 'containerd', directory, registryMirrors }, Number(PORT));
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, previews.close);
console.log(previews.url);
