// Takes the store away from a running nats-server. Its clients stay connected, and core NATS keeps working.
import { readFileSync } from 'node:fs';
import { serverPaths, writeWithoutJetStream } from '../../messaging/nats-server/configuration.ts';
import { polling, sendSignal } from '../../messaging/nats-server/process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { orElse } from '../../schemas/errors.ts';
import type { NatsServer } from './nats-server.ts';

const RELOAD_MS = 10_000;
/** nats-server tells its clients before it has closed the files. Only its log says when that is done. */
const CLOSED = /JetStream Shutdown\n.*Reloaded server configuration/s;
const REFUSED = 'Failed to reload server configuration';

/**
 * For a standalone server, since a clustered one would erase its Raft log. A server that does not confirm the reload is
 * stopped. The next start in `directory` replaces it.
 */
export async function closeStore(server: NatsServer, directory: string, clock: Clock): Promise<void> {
  const paths = serverPaths(directory);
  const logFrom = (start: number) => orElse('', () => readFileSync(paths.log, 'latin1').slice(start));
  const start = logFrom(0).length;
  writeWithoutJetStream(paths);
  sendSignal(server.pid, 'SIGHUP');
  await poll(polling(clock, RELOAD_MS), undefined, () => {
    const text = logFrom(start);
    return CLOSED.test(text) || text.includes(REFUSED);
  });
  if (!CLOSED.test(logFrom(start))) await server.stop();
}
