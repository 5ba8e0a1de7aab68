// `node probes/main.mjs NATS_SERVER FILE [COMPATIBILITY]` runs the probes on the package that the project has installed,
// and writes their observations to FILE. With COMPATIBILITY, only the probes that need it run, and their kinds have it.
//
// A probe is a program of the oldest release in RELEASES. It returns what it saw by name, as `{ rule: value }` with a rule
// of ../observations.mjs. It holds no expected values: they are what the same probe sees with a release.
import { spawn } from 'node:child_process';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import * as inMemory from './in-memory.mjs';
import * as overNats from './over-nats.mjs';

/** The behaviours in which 0.4.0 and 0.5.0 contradict each other. */
const CONTRADICTORY = ['orderOfReplies', 'asyncContext', 'bucket'];

const [natsServer, file, compatibility] = process.argv.slice(2);

function startNats() {
  const store = mkdtempSync(join(dirname(file), 'nats-'));
  const server = spawn(natsServer, [
    '--jetstream',
    '--store_dir',
    store,
    '--addr',
    '127.0.0.1',
    '--port',
    '-1',
  ]);
  process.on('exit', () => server.kill('SIGKILL'));
  process.on('SIGTERM', () => process.exit(1));
  let log = '';
  return new Promise((resolve, reject) => {
    server.on('exit', () => reject(new Error(`nats-server has ended:\n${log}`)));
    server.stderr.on('data', (text) => {
      log += text;
      if (log.includes('Server is ready')) resolve(`nats://${/client connections on (\S+)/.exec(log)[1]}`);
    });
  });
}

const world = {
  nats: await startNats(),
  chosen: compatibility ? { compatibility } : {},
  logger: { debug() {}, info() {}, warn() {}, error() {} },
};
const observations = {};
for (const [name, probe] of Object.entries({ ...inMemory, ...overNats })) {
  if (compatibility && !CONTRADICTORY.includes(name)) continue;
  observations[name] = await probe(world).catch((error) => ({ error: error.stack }));
}
writeFileSync(file, JSON.stringify(observations));
process.exit();
