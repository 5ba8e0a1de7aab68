// The programs that run on both sides of specs/system/nats-plain.spec.ts, and the streams that they use.
import { join } from 'node:path';
import { AckPolicy, DiscardPolicy, type JetStreamManager } from '@nats-io/jetstream';
import { type Program, patternsCommand } from '../../../bench/patterns/pods.ts';
import { condaProgram } from '../conda-programs.ts';
import { buildGo } from '../go-programs.ts';
import { buildCProgram } from '../nats-programs/build.ts';

export interface Pattern {
  /** A request has a reply, a job goes to one worker of a durable consumer, and news goes to every reader. */
  readonly sort: 'request' | 'job' | 'news';
  readonly intervalMs: number;
  readonly usesJetStream: boolean;
}

const request = { sort: 'request', intervalMs: 100, usesJetStream: false } as const;
const storage = { sort: 'request', intervalMs: 500, usesJetStream: true } as const;
const job = { sort: 'job', intervalMs: 250, usesJetStream: true } as const;
const news = { sort: 'news', intervalMs: 250, usesJetStream: true } as const;

export const PATTERNS: Readonly<Record<string, Pattern>> = {
  request,
  micro: request,
  bucket: storage,
  object: storage,
  pull: job,
  push: job,
  slow: { ...job, intervalMs: 3_000 },
  ordered: news,
  watch: news,
  'go-request': request,
  'go-object': storage,
  'go-pull': job,
  'python-request': request,
  'python-push': job,
  'c-request': request,
  'c-pull': job,
};

export interface Service extends Program {
  readonly patterns: readonly string[];
}

const STREAMS = {
  JOBS: ['jobs.*'],
  FEED: ['feed'],
  KV_cache: ['$KV.cache.>'],
  KV_news: ['$KV.news.>'],
  OBJ_files: ['$O.files.C.>', '$O.files.M.>'],
};

/** The slow handler has JetStream's default. */
export const ackWaitMsOf = (pattern: string) => (pattern === 'slow' ? 30_000 : 5_000);

export function javaScriptServices(): Service[] {
  const patterns = ['request', 'micro', 'bucket', 'object', 'pull', 'push', 'ordered', 'watch'];
  const grant = {
    subscribe: 'ask.*, $SRV.>',
    streams: 'JOBS, FEED',
    buckets: 'cache',
    'read-only-buckets': 'news',
    'object-stores': 'files',
  };
  return [
    { name: 'service', patterns, command: patternsCommand('serve', ...patterns), grant, replicas: 2 },
    {
      name: 'slow',
      patterns: ['slow'],
      command: patternsCommand('serve', 'slow'),
      grant: { streams: 'JOBS/slow' },
      replicas: 1,
    },
  ];
}

/** Builds the Go and C programs in `directory`. */
export async function otherServices(directory: string): Promise<Service[]> {
  const python = condaProgram('python-nats');
  await buildGo([join(__dirname, 'service.go')], join(directory, 'go'));
  const commands = {
    go: [join(directory, 'go')],
    python: [python, join(__dirname, 'service.py')],
    c: buildCProgram(join(__dirname, 'service.c'), join(directory, 'c')).command,
  };
  return Object.entries(commands).map(([name, command]) => ({
    name,
    patterns: Object.keys(PATTERNS).filter((pattern) => pattern.startsWith(`${name}-`)),
    command,
    grant: { subscribe: 'ask.*', streams: 'JOBS', 'object-stores': 'files' },
    replicas: 2,
    directories: [directory, join(python, '../..')],
  }));
}

export function callerOf(patterns: readonly string[]): Program {
  const command = patternsCommand('call', ...patterns.map((name) => `${name}=${PATTERNS[name]!.intervalMs}`));
  return { name: 'caller', command, grant: { publish: 'ask.*, jobs.*, feed', buckets: 'news' }, replicas: 1 };
}

export const NEIGHBOUR: Program = {
  name: 'neighbour',
  command: patternsCommand('flood'),
  grant: { publish: 'bulk' },
  replicas: 1,
};

/** Replaces the streams, and creates the pull consumers. Push consumers are created by their programs. */
export async function createStreams(manager: JetStreamManager, replicas: number): Promise<void> {
  for await (const name of manager.streams.names()) await manager.streams.delete(name);
  for (const [name, subjects] of Object.entries(STREAMS)) {
    const config = { name, subjects, num_replicas: replicas, discard: DiscardPolicy.New };
    const history = name.startsWith('KV_') ? 1 : -1;
    await manager.streams.add({ ...config, allow_rollup_hdrs: true, max_msgs_per_subject: history });
  }
  for (const name of ['pull', 'slow', 'go-pull', 'c-pull'])
    await manager.consumers.add('JOBS', {
      durable_name: name,
      filter_subject: `jobs.${name}`,
      ack_policy: AckPolicy.Explicit,
      ack_wait: ackWaitMsOf(name) * 1e6,
    });
}
