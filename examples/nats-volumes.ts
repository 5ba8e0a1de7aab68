// A volume provisioner as a NATS micro service. Volumes are directories on storage that all computers share, such as an
// NFS mount. It appears in `nats micro ls`, and a StorageClass selects it with `provisioner: nats.troupe.dev/shared`.
//
// node dist/examples/nats-volumes.js --servers nats://127.0.0.1:4222 --creds FILE --directory /mnt/shared
import { mkdirSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { type Bus, connectNats, silentTrace, systemClock, systemRandom } from 'troupe';

const VERBS = ['provision', 'expand', 'unprovision'];

/**
 * Handles one JSON request, `{ name, sizeBytes, … }`. Requests may be repeated, so it is idempotent. `isOnNode: false`
 * in the reply means that every node can use the volume.
 */
function handleRequest(
  verb: string,
  { name, sizeBytes }: { name: string; sizeBytes: number },
  directory: string,
) {
  if (!/^[a-z0-9][a-z0-9-]*$/.test(name))
    throw new Error(`${JSON.stringify(name)} is not a valid volume name`);
  const path = join(directory, name);
  switch (verb) {
    case 'provision':
      mkdirSync(path, { recursive: true, mode: 0o777 });
      return {
        done: true,
        capacityBytes: sizeBytes,
        source: { hostPath: { path, type: 'Directory' } },
        isOnNode: false,
      };
    case 'expand':
      return { done: true, capacityBytes: sizeBytes };
    default:
      rmSync(path, { recursive: true, force: true });
      return { done: true };
  }
}

export async function serveVolumes(bus: Bus, cluster: string, name: string, directory: string) {
  const endpoints = VERBS.map((verb) => ({
    name: verb,
    subject: `troupe.${cluster}.storage.${name}.${verb}`,
  }));
  const description = `Makes directories in ${directory}`;
  return bus.serve({ name, version: '1.0.0', description, endpoints }, (message, verb) => {
    try {
      const request = JSON.parse(new TextDecoder().decode(message.data));
      message.respond(new TextEncoder().encode(JSON.stringify(handleRequest(verb, request, directory))));
    } catch (error) {
      const errorHeaders = { 'Nats-Service-Error': String(error), 'Nats-Service-Error-Code': '500' };
      message.respond(new Uint8Array(0), errorHeaders);
    }
  });
}

async function main(): Promise<void> {
  const text = { type: 'string' } as const;
  const { values } = parseArgs({
    options: { servers: text, directory: text, cluster: text, name: text, creds: text },
  });
  const { servers, creds, directory, cluster = 'dev', name = 'shared' } = values;
  if (!servers || !directory) throw new Error('--servers: of NATS, --directory: where volumes are made');
  const [clock, random] = [systemClock(), systemRandom()];
  const { bus } = await connectNats({ servers, creds, name, clock, random, trace: silentTrace });
  await serveVolumes(bus, cluster, name, resolve(directory));
}

if (process.argv[1] === import.meta.filename) void main();
