// The nodes of 0.8.0 and earlier stored no defaults. They keep those that they have run with.
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';

const FILE = 'defaults.json';
const DEFAULTS = { proxyMode: 'auto', ociRuntime: 'crun', snapshotter: 'overlayfs' } as const;
/** A cluster with its store in memory keeps only containerd's files, and one with an existing runtime has none. */
const SIGNS_OF_A_START = ['agent/node.json', 'containerd/root/io.containerd.metadata.v1.bolt'];

/** Undefined unless the node in `directory` has started without storing its defaults. Writes nothing. */
export function earlierNodeDefaults(directory: string): typeof DEFAULTS | undefined {
  const has = (name: string) => existsSync(join(directory, name));
  // In this order, because a new node that is starting now writes its defaults first.
  return SIGNS_OF_A_START.some(has) && !has(FILE) ? DEFAULTS : undefined;
}

export function storeEarlierNodeDefaults(directory: string): void {
  if (!earlierNodeDefaults(directory)) return;
  writeDurablySync(join(directory, FILE), `${JSON.stringify({ version: 1, ...DEFAULTS }, null, 2)}\n`);
}
