// Runs docs/guides/run-a-service.md under traffic, with real containers on three lab machines. They have no internet
// access, Docker or systemd, so the spec provides the packages and the images, and starts members with --detach.
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { addressIn, registryUrl } from '../../lab/machines/plan.ts';
import { buildImage, writeOciArchive } from '../../lab/registry/image.ts';
import { type BareLab, startBareLab } from '../support/bare-lab.ts';
import { type ChatTraffic, startChatTraffic } from '../support/chat-traffic.ts';
import { addProgram } from '../support/image-programs.ts';
import { until } from '../support/real-cluster.ts';
import { step } from '../support/steps.ts';
import { pushTraefik } from '../support/traefik.ts';

const GUIDE = readFileSync('docs/guides/run-a-service.md', 'utf8');
const RECOVERY_MS = 120_000;
jest.setTimeout(600_000);

const blocks = [...GUIDE.matchAll(/^```sh\n(.*?)^```$/gms)].map(([, text]) => text!);
const report: string[] = [];
let home: string;
let lab: BareLab;
let traffic: ChatTraffic;

const addressOf = (last: number) => addressIn(lab.plan.segments[0]!, last);

/** Runs the guide's next block, which must have this command, on the machines that its first line names. */
async function run(command: string, token = ''): Promise<string> {
  const block = blocks.shift()!;
  expect(block).toContain(command);
  const script = block
    .replace(/^(npm install|docker) .*\n/gm, '')
    .replace(/10\.0\.0\.(\d+)/g, (_, last) => addressOf(Number(last)))
    .replace('--systemd', `--detach --wait 240s --registry-mirror ${registryUrl(lab.plan)}`)
    .replace('troupe1.eyJ…', token);
  let output = '';
  for (const machine of block.split('\n')[0]!.match(/n\d/g)!) output += await lab.shell(machine, script);
  return output;
}

async function buildImages(): Promise<void> {
  const Env = ['PATH=/usr/bin'];
  await pushTraefik(lab.plan);
  const root = join(home, 'node-root');
  addProgram(root, 'node', process.execPath);
  const dockerfile = readFileSync(join(home, 'assistant/Dockerfile'), 'utf8');
  const [, target, command] = /^FROM node:\S+\nCOPY \. (\S+)\nCMD (.+)\n$/.exec(dockerfile)!;
  cpSync(join(home, 'assistant'), join(root, target!), { recursive: true });
  const image = await buildImage(root, { Env, Cmd: JSON.parse(command!) });
  for (const tag of [1, 2])
    await writeOciArchive(image, `docker.io/library/assistant:${tag}`, join(home, `assistant-${tag}.tar`));
}

const list = async (machine: string, what: string): Promise<any[]> =>
  JSON.parse(await lab.shell(machine, `troupe get ${what} -o json`)).items;

/** Waits until the assistant has exactly two pods, both ready. None may have restarted. */
async function settledPods(machine: string) {
  const pods = await until(
    'two pods are ready',
    async () => {
      const items = await list(machine, 'pods -l app=assistant');
      const isReady = ({ metadata, status }: any) =>
        !metadata.deletionTimestamp && status.containerStatuses?.[0].ready;
      return items.length === 2 && items.every(isReady) ? items : undefined;
    },
    RECOVERY_MS,
  );
  expect(pods.map(({ status }) => status.containerStatuses[0].restartCount)).toEqual([0, 0]);
  return {
    names: pods.map(({ metadata }) => metadata.name),
    nodes: pods.map(({ spec }) => spec.nodeName).sort(),
    images: pods.map(({ spec }) => spec.containers[0].image),
  };
}

const untilSucceeds = (machine: string, script: string) =>
  until(script, () => lab.shell(machine, script).catch(() => undefined), RECOVERY_MS);

const covers = (counts: number[], least: number[]) => counts.every((count, at) => count >= least[at]!);

function untilStored(counts: number[]) {
  const poll = async () => {
    const stored = await traffic.stored().catch((error) => {
      if (error.matcherResult) throw error;
    });
    return stored && covers(stored, counts) ? stored : undefined;
  };
  return until(`the chats have ${counts} messages`, poll, RECOVERY_MS);
}

/** Waits until every client makes progress, and checks the chats. Resolves to the failures since the last call. */
async function checkTraffic(step: string): Promise<string[]> {
  const wanted = traffic.acknowledged().map((count) => count + 3);
  await until(
    'all clients make progress',
    () => covers(traffic.acknowledged(), wanted) || undefined,
    RECOVERY_MS,
  );
  await untilStored(traffic.acknowledged());
  const [waits, failures] = [traffic.waitsMs.splice(0), traffic.failures.splice(0)];
  const longest = (Math.max(...waits) / 1_000).toFixed(1);
  report.push(`${step}: ${waits.length} requests, ${failures.length} retries, longest wait ${longest} s`);
  return failures;
}

beforeAll(async () => {
  home = mkdtempSync('/tmp/troupe-service-');
  mkdirSync(join(home, 'node_modules'));
  symlinkSync(resolve('.'), join(home, 'node_modules/troupe'));
  for (const name of ['.bin', '@xstate', 'esbuild', 'react', 'react-dom', 'xstate', 'zod'])
    symlinkSync(resolve('node_modules', name), join(home, 'node_modules', name));
  lab = await startBareLab(home);
  await run('esbuild');
  await buildImages();
});

afterAll(async () => {
  await traffic?.close();
  console.log(report.join('\n'));
  const left = await lab?.remove().finally(() => rmSync(home, { recursive: true }));
  expect(left).toEqual([]);
});

step('one manifest serves the chats through an Ingress, and feeds them from a stream', async () => {
  await run('troupe apply');
  expect(await run('curl')).toContain('"title":"Count to 3"');
  const origin = `http://${addressOf(100)}`;
  expect(await (await fetch(origin)).text()).toContain('page.js');
  traffic = await startChatTraffic(origin, join(home, 'notifier/context.json'));
  expect(await checkTraffic('deploy')).toEqual([]);
});

step('the cluster grows to three members, and the same pods keep serving', async () => {
  const before = await settledPods('n1');
  await run('--join', /TROUPE_TOKEN=(\S+)/.exec(await run('member invite'))![1]);
  expect(await untilSucceeds('n3', 'troupe member list')).not.toMatch(/warning/i);
  await lab.shell('n1', 'troupe rollout status daemonset/traefik');
  await checkTraffic('grow');
  expect(await settledPods('n1')).toEqual(before);
});

step('a rollout fails no request', async () => {
  await run('assistant:2');
  const { nodes, images } = await settledPods('n1');
  expect(await checkTraffic('roll out')).toEqual([]);
  expect([nodes, images]).toEqual([expect.arrayContaining(['n2']), ['assistant:2', 'assistant:2']]);
});

step('a drain fails no request', async () => {
  await run('troupe drain');
  expect((await settledPods('n1')).nodes).toEqual(['n1', 'n3']);
  expect(await checkTraffic('drain')).toEqual([]);
});

step('the service recovers when the first member, with a pod and the address, loses power', async () => {
  const [balancer] = await list('n1', 'services --field-selector metadata.name=traefik');
  expect(balancer.status.loadBalancer.announcedBy).toBe('n1');
  // Publishing is faster than applying, so the subscription has a backlog at the power cut.
  const published = traffic.burst(200);
  await until('the burst is sent', () => covers(traffic.acknowledged(), published) || undefined, RECOVERY_MS);
  await lab.kill('n1');
  await checkTraffic('lose a member');
  await run('out-of-service=');
  expect((await settledPods('n2')).nodes).toEqual(['n2', 'n3']);
  await checkTraffic('replace its pod');
});

let beforeBackup: number[];

step('two members take a backup, which fails no request', async () => {
  beforeBackup = traffic.acknowledged();
  expect(await run('troupe backup')).toContain('is valid');
  expect(await checkTraffic('back up')).toEqual([]);
});

step('the member returns, and the chats have exactly the acknowledged messages', async () => {
  await lab.boot('n1');
  await lab.shell('n1', 'troupe up --detach --wait 240s');
  await untilSucceeds('n2', 'troupe member list');
  await run('out-of-service-');
  await checkTraffic('return');
  await traffic.finish();
  expect(await untilStored(traffic.acknowledged())).toEqual(traffic.acknowledged());
  expect(await list('n1', 'deadletters')).toEqual([]);
  expect(blocks).toEqual([]);
});

step('a restore has each message that was acknowledged before the backup, once', async () => {
  await lab.shell('n2', 'troupe restore assistant.backup --replace-streams --yes');
  const [turns, notices] = await untilStored(beforeBackup);
  expect(turns).toBeLessThan(traffic.acknowledged()[0]!);
  expect(notices).toBeLessThan(traffic.acknowledged()[1]!);
});
