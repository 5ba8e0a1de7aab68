// Fills the cache of both engines before a whole run of the queue, whose Docker specs would each do that at once.
import { prepareEngine } from './index.ts';

void prepareEngine('docker').then(() => prepareEngine('podman'));
