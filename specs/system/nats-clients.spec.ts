// The usual patterns of NATS programs, with each official client, through the proxy and a real nats-server.
import { execFile } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { applicationNats } from '../support/application-nats.ts';
import { condaProgram } from '../support/conda-programs.ts';
import { buildGo } from '../support/go-programs.ts';
import { hasJavaClient, javaCommand } from '../support/java-programs.ts';
import { buildCProgram } from '../support/nats-programs/build.ts';
import { newerServer } from '../support/newer-server.ts';

jest.setTimeout(300_000);

const FOLDER = 'specs/support/nats-programs';
const GRANT = {
  publish: ['orders.new', 'echo', 'call.front', 'mine.*'],
  subscribe: ['front', 'mine.*', '$SRV.>'],
  streams: ['ORDERS'],
  buckets: ['cache'],
  objectStores: ['files'],
};
const STREAMS = {
  ORDERS: ['orders.*'],
  KV_cache: ['$KV.cache.>'],
  OBJ_files: ['$O.files.C.>', '$O.files.M.>'],
};
/** What each program prints. */
const RESULTS = {
  pull: 'order',
  push: 'order',
  'named push': 'order',
  bucket: 'value',
  watch: 'value',
  'named reply': 'hello',
  router: 'routed',
  object: 'replaced',
  service: '5',
};

interface Client {
  readonly name: string;
  /** The patterns that the installed version does not have. */
  readonly lacks?: readonly string[];
  command(directory: string): readonly string[] | Promise<readonly string[]>;
}

const CLIENTS: Client[] = [
  { name: 'nats.js', lacks: ['object'], command: () => [process.execPath, `${FOLDER}/patterns.mjs`] },
  { name: 'Python', command: () => [condaProgram('python-nats'), `${FOLDER}/patterns.py`] },
  {
    name: 'Go',
    command: (directory) =>
      buildGo([`${FOLDER}/patterns.go`], `${directory}/go`).then(() => [`${directory}/go`]),
  },
  {
    name: 'C',
    lacks: ['object', 'service'],
    command: (directory) => buildCProgram(`${FOLDER}/patterns.c`, `${directory}/c`).command,
  },
  ...(hasJavaClient ? [{ name: 'Java', command: () => javaCommand(`${FOLDER}/Patterns.java`) }] : []),
];

test.each(CLIENTS)('$name works unchanged, and its work is counted', async ({ command, lacks = [] }) => {
  const nats = await applicationNats(newerServer);
  try {
    const [program, ...args] = await command(nats.server.directory);
    await using _ = await nats.servePurges();
    const owner = await nats.owner();
    const api = (verb: string, body: object) =>
      owner.request(`${nats.privateApi}.${verb}`, JSON.stringify(body), { timeout: 10_000 });
    for (const [name, subjects] of Object.entries(STREAMS)) {
      const history = name === 'KV_cache' ? 1 : -1;
      await api(`STREAM.CREATE.${name}`, {
        name,
        subjects,
        allow_rollup_hdrs: true,
        max_msgs_per_subject: history,
      });
    }
    const config = { durable_name: 'worker', ack_policy: 'explicit' };
    await api('CONSUMER.DURABLE.CREATE.ORDERS.worker', { stream_name: 'ORDERS', config });
    owner.subscribe('echo', { callback: (_, one) => void one.respond(one.data) });
    // The router's caller has a reply subject outside the router's grant.
    owner.subscribe('call.front', {
      callback(_, call) {
        owner.subscribe('theirs', { callback: (_, reply) => void call.respond(reply.data) });
        owner.publish('front', call.data, { reply: 'theirs' });
      },
    });
    await owner.flush();

    const NATS_CREDS = join(nats.server.directory, 'pod.creds');
    writeFileSync(NATS_CREDS, await nats.substituteFor(await nats.credsOf(GRANT)));
    const env = {
      NATS_URL: `nats://127.0.0.1:${nats.proxyPort}`,
      NATS_CREDS,
      NATS_INBOX_PREFIX: '_INBOX.pod',
    };
    const { stdout } = await promisify(execFile)(program!, args, { env, timeout: 90_000 });

    const results = Object.entries(RESULTS).filter(([pattern]) => !lacks.includes(pattern));
    expect(stdout).toBe(results.map((result) => `${result.join(': ')}\n`).join(''));
    const traffic = nats.proxy.trafficOf('pod')!;
    const served = lacks.includes('service')
      ? { requests: 1, replies: 1, errors: 0 }
      : { requests: 3, replies: 3, errors: 1 };
    expect(traffic).toMatchObject({ ...served, refusals: [], redeliveries: 0 });
    expect(traffic.consumers[0]).toMatchObject({ consumer: 'worker', deliveries: 1, acks: 1 });
  } finally {
    await nats.stop();
  }
});
