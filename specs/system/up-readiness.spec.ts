// The wait of `troupe up` for its node, against a real nats-server and a stand-in for the host.
import { appendFileSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { saveContext } from '../../daemon/context.ts';
import { type NatsServer, startNatsServer } from '../../daemon/nats-server/index.ts';
import { waitUntilClusterReady } from '../../daemon/ready.ts';
import {
  type ClusterPlan,
  createStateDirectory,
  type StateDirectory,
} from '../../daemon/state/state-directory.ts';
import { encode, respondError } from '../../messaging/envelope.ts';
import type { NatsWorld } from '../../messaging/nats/index.ts';
import type { Message } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { clock, connectTo } from '../conformance/worlds.ts';

const CRASH_LOOP = 'host exited unexpectedly\n'.repeat(5);
const NOT_READY = {
  metadata: { name: 'n1' },
  status: { conditions: [{ type: 'Ready', status: 'False', message: 'no network' }] },
};
const WAITING_FOR_NODE = 'waiting for node n1 to be Ready: no network';

let paths: StateDirectory;
let server: NatsServer;
let host: NatsWorld;

beforeEach(async () => {
  paths = createStateDirectory(mkdtempSync(join(tmpdir(), 'troupe-readiness-')));
  server = await startNatsServer({ directory: paths.nats });
  await saveContext(paths.context, { cluster: 'dev', server: server.url, ...server.credentials });
  host = await connectTo(server, 'host');
});

afterEach(async () => {
  await host.close();
  await server.stop();
  rmSync(paths.directory, { recursive: true });
});

/** Waits for the cluster, and is interrupted as soon as it has read the node. */
async function waitWith(respond: (request: Message, steps: readonly string[]) => void) {
  const steps: string[] = [];
  const interrupt = new AbortController();
  host.bus.subscribe(subjectsOf('dev').apiVerb('get'), (request) => respond(request, steps));
  await host.bus.flush();
  const update = (text: string) => {
    steps.push(text);
    if (text === WAITING_FOR_NODE) interrupt.abort();
  };
  const error = await waitUntilClusterReady({
    paths,
    plan: { node: 'n1' } as ClusterPlan,
    clock,
    progress: { log() {}, step: () => ({ update, done() {} }) },
    signal: interrupt.signal,
    isSupervised: () => true,
  }).catch((thrown) => thrown);
  return { steps: [...new Set(steps)], message: error.message };
}

test('keeps waiting while the host answers 429', async () => {
  const result = await waitWith((request, steps) => {
    if (steps.length > 0) request.respond(encode(NOT_READY));
    else respondError(request, new TroupeError('TOO_MANY_REQUESTS', 'the host is busy'));
  });
  expect(result).toEqual({ steps: ['waiting for the API', WAITING_FOR_NODE], message: 'interrupted' });
});

test('reads the node from a host that answers after 3 s', async () => {
  const { message } = await waitWith(
    (request) => void clock.after(3_000, () => request.respond(encode(NOT_READY))),
  );
  expect(message).toBe('interrupted');
}, 120_000);

test('does not count exits from before this start as a crash loop', async () => {
  appendFileSync(paths.log('up'), `supervising cluster\n${CRASH_LOOP}`);
  const { steps, message } = await waitWith((request) => request.respond(encode(NOT_READY)));
  expect([steps.at(-1), message]).toEqual([WAITING_FOR_NODE, 'interrupted']);
});

test('fails when a process keeps exiting during this start', async () => {
  const { message } = await waitWith((request) => {
    appendFileSync(paths.log('up'), CRASH_LOOP);
    respondError(request, new TroupeError('NOT_FOUND', 'no such node'));
  });
  expect(message).toMatch(/^a cluster process keeps exiting/);
});
