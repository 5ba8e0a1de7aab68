// The demo's steps on a running cluster: applies the manifest, prints facts as they arrive, waits until the pod runs
// and has an IP, fetches its web page, and prints the pod table and the messages about the pod. The caller starts and
// stops the cluster.

import { type Client, clientOf, type Fact, kindNamed } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import type { StartedCluster } from '../../daemon/start.ts';
import type { Bus, Clock } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { columnsOf } from '../../schemas/columns/columns.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { Table } from '../print/table.ts';
import type { Progress } from '../up/progress.ts';
import { formatMessageLog, PodMessageLog } from './message-log.ts';
import { fetchPage, pageTitle } from './page.ts';

/** The first pull from the public registry can be slow. */
const RUNNING_WITHIN_MS = 180_000;
/** Time allowed for facts that are still in flight once the pod is running. */
const FACT_DRAIN_MS = 150;

export interface DemoStepOptions {
  /** A simulated pod serves no page. */
  readonly isSimulated?: boolean;
  readonly manifest: string;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly print: (line: string) => void;
  readonly signal: AbortSignal;
}

export async function connectAndRunDemo(
  options: DemoStepOptions & { readonly up: StartedCluster },
): Promise<void> {
  const { up, clock, signal } = options;
  const { cluster } = up.plan;
  const connection = {
    contextFile: up.paths.context,
    name: 'troupe demo',
    clock,
    trace: silentTrace,
    signal,
  };
  const { world, nats } = await connectWithContext({ ...connection, withinMs: 5_000 });
  try {
    await using client = clientOf({ ...world, cluster });
    await runDemoSteps(client, world.bus, options);
  } finally {
    await nats.close();
  }
}

/** Applies the manifest and prints the pod's facts, status and messages. */
export async function runDemoSteps(client: Client, bus: Bus, options: DemoStepOptions): Promise<void> {
  const pod = { namespace: 'default', name: 'nginx-pod' };
  const messageLog = new PodMessageLog({ bus, clock: options.clock, cluster: client.cluster, ...pod });
  const facts = showFacts(client, options);
  await bus.flush();
  await runPod(client, messageLog, options);
  await facts.stop();
}

async function runPod(client: Client, messageLog: PodMessageLog, options: DemoStepOptions): Promise<void> {
  const { clock, print, signal } = options;
  const startedAt = clock.monotonic();
  for (const { object, result } of await client.apply(options.manifest)) {
    print(`${object.kind.toLowerCase()}/${object.metadata.name} ${result}`);
  }
  const pod = await waitUntilRunning(client, options);
  await clock.sleep(FACT_DRAIN_MS, signal);
  messageLog.close();
  if (!options.isSimulated) await showPage(pod, startedAt, options);
  print('');
  const table = new Table({ columns: columnsOf(kindNamed('pods'), true) });
  print(table.rows([await client.get('pods', 'nginx-pod')], clock.now()).trimEnd());
  print('');
  print(`Messages about the pod on ${options.isSimulated ? 'the in-memory bus' : 'NATS'}:`);
  for (const line of formatMessageLog(messageLog.lines)) print(line);
  const hint = options.isSimulated ? '' : ` nats sub 'troupe.${client.cluster}.>' shows all.`;
  print(`  and ${messageLog.unrelatedCount} other messages, such as heartbeats.${hint}`);
  print('');
}

async function showPage(
  pod: Pod,
  startedAt: number,
  { clock, print, signal }: DemoStepOptions,
): Promise<void> {
  const { podIP } = pod.status!;
  const page = await fetchPage(`http://${podIP}/`, clock, signal);
  if (page.status !== 200) throw new TroupeError('INTERNAL', `http://${podIP}/ answers ${page.status}`);
  const seconds = ((clock.monotonic() - startedAt) / 1_000).toFixed(1);
  print(`http://${podIP}/ answers 200, "${pageTitle(page)}" from ${page.server}, ${seconds} s after apply`);
}

async function waitUntilRunning(client: Client, { progress, signal }: DemoStepOptions): Promise<Pod> {
  const step = progress.step('waiting for pod nginx-pod to run');
  try {
    return await client
      .pod('default/nginx-pod')
      .until(({ status }) => status?.phase === 'Running' && Boolean(status.podIP), {
        withinMs: RUNNING_WITHIN_MS,
        expected: 'Running with an address',
        signal,
      });
  } finally {
    step.done();
  }
}

/** Prints one line per fact, in arrival order. */
function showFacts(client: Client, { clock, print }: DemoStepOptions): { stop(): Promise<void> } {
  const startedAt = clock.monotonic();
  const facts = client.facts('pods.default.nginx-pod');
  const show = async () => {
    for await (const fact of facts) {
      const seconds = ((clock.monotonic() - startedAt) / 1_000).toFixed(3);
      print(`  ${seconds.padStart(7)} s  ${formatDemoFact(fact)}`);
    }
  };
  const shown = show();
  return {
    async stop() {
      await facts.return?.();
      await shown;
    },
  };
}

/** Formats a fact as `pod default/nginx-pod scheduled (node=n1)`. */
export function formatDemoFact({ type, subject, data }: Fact): string {
  const [, , kind = '', ...words] = type.split('.');
  const [, namespace, name] = subject.split('.');
  const { uid: _uid, revision: _revision, state: _state, ...more } = data ?? {};
  const details = Object.entries(more).filter(([, value]) => value !== undefined && value !== '');
  const text = details.map(
    ([key, value]) => `${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`,
  );
  return `${kind} ${namespace}/${name} ${words.join('.')}${text.length > 0 ? ` (${text.join(', ')})` : ''}`;
}
