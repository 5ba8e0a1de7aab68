// The demo's steps on a running cluster. Each prints what it has observed, and throws if that is not what must hold.
import { readFileSync } from 'node:fs';
import { bucketsOf } from '../../messaging/subjects.ts';
import { packageFile } from '../../messaging/system/index.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { alignRows } from '../print/table.ts';
import {
  MANIFEST,
  nameOf,
  readyPods,
  SERVICE_URL,
  showService,
  storedActors,
  WEB_ROOT,
} from './application.ts';
import { check, type Demo, waitFor } from './context.ts';
import { runFirstPod } from './first-pod.ts';
import { MessageLog, type MessageSummary } from './message-log.ts';

const CLIENT_MANIFEST = 'examples/demo/client.yaml';
const FILE = 'data/note.txt';
/** A node is lost after 40 s without a heartbeat, tainted within 10 s, and the client leaves it 5 s later. */
export const NODE_LOSS_MS = 60_000;

export async function runDemoSteps(demo: Demo): Promise<void> {
  await runFirstPod(demo);
  const writer = await deploy(demo);
  await showActors(demo, writer);
  await killPod(demo, writer);
  await showFile(demo, writer);
  await killHost(demo);
  await showFile(demo, writer);
  await loseNode(demo, writer);
}

async function loseNode(demo: Demo, writer: Pod): Promise<void> {
  if (!demo.loseNode) return;
  const [client] = await readyPods(demo, 'client', 1);
  const node = client!.spec!.nodeName!;
  demo.print(`\n6. Power off node ${node}, which runs the client, and skip ${NODE_LOSS_MS / 1_000} s`);
  using log = await MessageLog.open(demo, isAboutLostNode);
  await using _lost = await demo.loseNode(node, NODE_LOSS_MS);
  await log.printThrough(/object\.create/, /fact: ready/);
  const [moved] = await readyPods(demo, 'client', 1);
  check(moved!.spec!.nodeName !== node, `the client is still on node ${node}`);
  demo.print(`the client now runs on node ${moved!.spec!.nodeName}`);
  await showFile(demo, writer);
}

/** Resolves to the pod that has written the file. */
async function deploy(demo: Demo): Promise<Pod> {
  const { client, print } = demo;
  print(`\n2. Run a Deployment behind a Service, with a volume: ${MANIFEST}`);
  const applied = await client.apply(readFileSync(packageFile(MANIFEST), 'utf8'));
  const names = applied.map(({ object }) => `${object.kind.toLowerCase()}/${object.metadata.name}`);
  print(`created ${names.join(', ')}`);
  const pods = await readyPods(demo, 'web', 2);
  // The client avoids the node of the servers, so they must have one first.
  await client.apply(readFileSync(packageFile(CLIENT_MANIFEST), 'utf8'));
  await showService(demo, pods);
  const writer = pods[0]!;
  await demo.writeFile(writer, `${WEB_ROOT}/${FILE}`, noteOf(writer));
  await showFile(demo, writer, 'a file is on the volume');
  return writer;
}

function noteOf(writer: Pod): string {
  return `written by ${nameOf(writer)}`;
}

async function showFile(demo: Demo, writer: Pod, claim = 'the file is still there'): Promise<void> {
  const [from] = await readyPods(demo, 'client', 1);
  const url = `${SERVICE_URL}${FILE}`;
  const text = await waitFor(demo, url, () => demo.request(from!, url));
  check(text === noteOf(writer), `${url} answers "${text}" instead of "${noteOf(writer)}"`);
  demo.print(`${claim}: ${url} answers "${text}"`);
}

async function showActors(demo: Demo, pod: Pod): Promise<void> {
  demo.print(
    `\n3. Each is an xstate actor, stored in the KV bucket ${bucketsOf(demo.client.cluster).objects}`,
  );
  const actors = await storedActors(demo, pod);
  const rows = actors.map(({ kind, state, revision, key }) => [kind, state, revision, key]);
  demo.print(alignRows([['ACTOR', 'STATE', 'REVISION', 'KEY'], ...rows]).trimEnd());
}

async function killPod(demo: Demo, pod: Pod): Promise<void> {
  demo.print('\n4. Kill the pod that wrote the file');
  using log = await MessageLog.open(demo, isAboutReplacement);
  await demo.client.delete('pods', nameOf(pod));
  await waitFor(demo, 'the pod to be gone', async () => {
    const { items } = await demo.client.list('pods');
    check(!items.some(({ metadata }) => metadata.uid === pod.metadata.uid), `${nameOf(pod)} still exists`);
  });
  const pods = await readyPods(demo, 'web', 2);
  await log.printThrough(/object\.create/, /fact: ready/, /fact: changed/);
  await showService(demo, pods);
}

async function killHost(demo: Demo): Promise<void> {
  const { client, print } = demo;
  print('\n5. Kill the host of all these actors, and then scale web to 3');
  const before = await readyPods(demo, 'web', 2);
  print(await demo.killHost());
  using log = await MessageLog.open(demo, isAboutScaling);
  await waitFor(demo, 'the new host', () => client.scale('deployments', 'web', 3));
  const after = await readyPods(demo, 'web', 3);
  await log.printThrough(/object\.create/, /fact: ready/, /fact: changed/);
  const containerOf = ({ status }: Pod): string | undefined => status?.containerStatuses?.[0]?.containerID;
  for (const pod of before)
    check(after.map(containerOf).includes(containerOf(pod)), `the container of ${nameOf(pod)} was restarted`);
  print(
    `the actors went on from their stored state, and the ${before.length} earlier containers kept running`,
  );
  await showService(demo, after);
}

/** The creation of a pod, and its start on a node. */
function isAboutNewPod({ from, to, description }: MessageSummary): boolean {
  if (to.startsWith('pod ') && description === 'object.create') return true;
  return from.startsWith('pod ') && /^(run: |fact: ready)/.test(description);
}

function isAboutEndpoints({ from, to }: MessageSummary): boolean {
  return (
    (from.startsWith('pod ') && to === 'endpoints web') || (from === 'endpoints web' && to === 'subscribers')
  );
}

function isAboutReplacement(message: MessageSummary): boolean {
  const isStopOrMount = /^(delete|terminate|volume\.attach)/.test(message.description);
  return isStopOrMount || isAboutNewPod(message) || isAboutEndpoints(message);
}

function isAboutScaling(message: MessageSummary): boolean {
  const { from, to } = message;
  const isRequest = from === 'you' || (from === 'deployment web' && to.startsWith('replicaset '));
  return isRequest || isAboutNewPod(message) || isAboutEndpoints(message);
}

function isAboutLostNode(message: MessageSummary): boolean {
  const { from, to, description } = message;
  const isFromNode = from.startsWith('node ') && to === 'subscribers';
  return isFromNode || description === 'fact: evicted' || isAboutNewPod(message);
}
