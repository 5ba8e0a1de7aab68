// The demo's first step: applies examples/nginx-pod.yaml, waits until the pod runs, and prints its messages, its row of
// the pod table and its web page.
import { readFileSync } from 'node:fs';
import { kindNamed } from '../../client/index.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { columnsOf } from '../../schemas/columns/columns.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { Table } from '../print/table.ts';
import { type Demo, STEP_TIMEOUT_MS } from './context.ts';
import { MessageLog } from './message-log.ts';
import { showPage } from './page.ts';

const MANIFEST = 'examples/nginx-pod.yaml';

export async function runFirstPod(demo: Demo): Promise<void> {
  const { client, print } = demo;
  print(`\n1. Run a pod: ${MANIFEST}`);
  using log = await MessageLog.open(demo, ({ from, to }) => [from, to].includes('pod nginx-pod'));
  await client.apply(readFileSync(packageFile(MANIFEST), 'utf8'));
  const pod = await untilRunning(demo);
  await log.printThrough(/fact: ready/);
  const table = new Table({ columns: columnsOf(kindNamed('pods'), true) });
  print(table.rows([pod], client.clock.now()).trimEnd());
  if (!demo.isSimulated) await showPage(`http://${pod.status!.podIP}/`, demo);
}

function untilRunning({ client, progress, signal }: Demo): Promise<Pod> {
  const step = progress.step('waiting for pod nginx-pod to run');
  return client
    .pod('default/nginx-pod')
    .until(({ status }) => status?.phase === 'Running' && Boolean(status.podIP), {
      withinMs: STEP_TIMEOUT_MS,
      expected: 'Running with an address',
      signal,
    })
    .finally(() => step.done());
}
