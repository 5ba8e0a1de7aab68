// Runs docs/guides/nats-service.md with real containers. In place of Docker, the spec builds each image from the guide's
// Dockerfile, with this process's Node.js and this project's packages.
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { connect, credsAuthenticator } from '@nats-io/transport-node';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { digestOf } from '../../lab/registry/image.ts';
import { tarOfDirectory, tarOfFiles } from '../../lab/registry/tar.ts';
import { buildGo } from '../support/go-programs.ts';
import { addProgram } from '../support/image-programs.ts';
import { waitLimit } from '../support/load.ts';
import { buildCProgram, type PodProgram, podSpecOf } from '../support/nats-programs/build.ts';
import { MAIN, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

jest.setTimeout(240_000);

const GUIDE = readFileSync('docs/guides/nats-service.md', 'utf8');
const blocks = (language: string) =>
  [...GUIDE.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\`$`, 'gms'))].map(([, text]) => text!);
const [IMPORT, RUN, SEE, ROLL_OUT, CRASH, REJECT, SCALE, CLEAN_UP, ...OTHERS] = blocks('sh');

let cluster: RealCluster;
let directory: string;
let base: Buffer;

beforeAll(async () => {
  directory = mkdtempSync('/tmp/troupe-service-');
  cluster = await startRealCluster({ runtime: 'containerd', cluster: 'dev' });
  const commands = {
    troupe: `exec node ${MAIN} --context-file ${statePaths(cluster.directory).context} "$@"`,
    nats: `exec node ${resolve('specs/support/nats-command.mjs')} "$@"`,
    docker: '[ "$1" = save ] && cat "$2.tar"',
  };
  mkdirSync(join(directory, 'bin'));
  for (const [name, line] of Object.entries(commands))
    writeFileSync(join(directory, 'bin', name), `#!/bin/sh\n${line}\n`, { mode: 0o755 });
  for (const [, name, text] of GUIDE.matchAll(/as `(\S+)`:\n\n```\w+\n(.*?)```/gs))
    writeFileSync(join(directory, name!), text!);
  const root = join(directory, 'base');
  addProgram(root, 'node', process.execPath);
  for (const name of ['@nats-io', 'tweetnacl'])
    cpSync(join('node_modules', name), join(root, 'app/node_modules', name), { recursive: true });
  base = await tarOfDirectory(root);
});

afterAll(async () => {
  rmSync(directory, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
});

/** Writes the archive that `docker save` would print after `docker build`. */
async function build(tag: string): Promise<void> {
  const dockerfile = readFileSync(join(directory, 'Dockerfile'), 'utf8');
  expect(dockerfile).toContain(
    'WORKDIR /app\nRUN npm install @nats-io/services @nats-io/transport-node\nCOPY *.mjs ./',
  );
  const sources = readdirSync(directory).filter((name) => name.endsWith('.mjs'));
  const app = await tarOfFiles(
    sources.map((name) => ({ name: `app/${name}`, body: readFileSync(join(directory, name)) })),
  );
  const config = {
    architecture: 'amd64',
    os: 'linux',
    config: {
      Env: ['PATH=/usr/bin'],
      WorkingDir: '/app',
      Cmd: JSON.parse(/^CMD (.*)/m.exec(dockerfile)![1]!),
    },
    rootfs: { type: 'layers', diff_ids: [base, app].map((layer) => digestOf(layer)) },
  };
  const manifest = [{ Config: 'config.json', RepoTags: [tag], Layers: ['base.tar', 'app.tar'] }];
  const archive = await tarOfFiles([
    { name: 'base.tar', body: base },
    { name: 'app.tar', body: app },
    { name: 'config.json', body: Buffer.from(JSON.stringify(config)) },
    { name: 'manifest.json', body: Buffer.from(JSON.stringify(manifest)) },
  ]);
  mkdirSync(join(directory, 'localhost'), { recursive: true });
  writeFileSync(join(directory, `${tag}.tar`), archive);
}

async function shell(script: string): Promise<string> {
  const env = {
    ...process.env,
    PATH: `${directory}/bin:${process.env.PATH}`,
    HOME: directory,
    XDG_CONFIG_HOME: '',
  };
  const options = { cwd: directory, env, timeout: waitLimit(200_000).withinMs };
  let output = '';
  for (const line of script.trim().split('\n')) {
    const tag = /^docker build --tag (\S+) \.$/.exec(line)?.[1];
    if (tag) await build(tag);
    else output += (await promisify(execFile)('sh', ['-ec', line], options)).stdout;
  }
  return output;
}

/** Sends requests until `work` has finished. Resolves to the distinct replies and errors. */
async function repliesDuring(work: () => Promise<unknown>): Promise<string[]> {
  const context = JSON.parse(
    readFileSync(join(directory, '.config/nats/context/troupe-dev-apps.json'), 'utf8'),
  );
  const authenticator = credsAuthenticator(readFileSync(context.creds));
  await using caller = await connect({ servers: context.url, authenticator });
  const replies = new Set<string>();
  let isDone = false;
  const ask = async () => {
    for (; !isDone; await sleep(25))
      replies.add(
        await caller.request('prices.get', 'tea', { timeout: 20_000 }).then((one) => one.string(), String),
      );
  };
  const finish = async () => {
    await work();
    await until(
      'the old pods have stopped',
      async () => {
        const { items } = await cluster.client.resource('pods').list({ labelSelector: 'app=prices' });
        return items.length === 2 || undefined;
      },
      60_000,
    );
  };
  await Promise.all([ask(), finish().finally(() => (isDone = true))]);
  return [...replies].sort();
}

test('the service runs with its identity, from an imported image', async () => {
  expect(OTHERS).toEqual([]);
  await shell(IMPORT!);
  const output = await shell(RUN!);
  expect(output.match(/^prices 1\.0\.0$/gm)).toHaveLength(2);
  expect(output).toContain('tea costs 3 euros');
});

test('top and why show the work of the service', async () => {
  const output = await shell(SEE!);
  expect(output).toMatch(/^prices +\d+m +\d+Mi +1 +0 +<\S+s +<\S+s +0 +0$/m);
  expect(output).toContain('2 pods serve "prices.get".');
  expect(output).toContain('Deployment default/prices has no problem.');
});

test('a rollout loses no request', async () => {
  expect(await repliesDuring(() => shell(ROLL_OUT!))).toEqual(['tea costs 3 euros', 'tea costs 4 euros']);
});

test('the bot reports a version that crashes, and the old pods keep serving', async () => {
  let output = '';
  expect(await repliesDuring(async () => (output = await shell(CRASH!)))).toEqual(['tea costs 4 euros']);
  const withoutSuffix = (text: string) => text.replaceAll(/prices-\w+-\w+/g, 'prices');
  expect(withoutSuffix(output)).toContain(withoutSuffix(blocks('text')[0]!));
});

describe('with the same identity', () => {
  const rollOut = async (program: PodProgram) => {
    const { volumes, containers } = podSpecOf(program);
    const patch = {
      spec: { template: { spec: { volumes, containers: [{ ...containers[0], name: 'prices' }] } } },
    };
    await shell(
      `troupe patch deployment prices -p '${JSON.stringify(patch)}'\ntroupe rollout status deployment/prices`,
    );
  };

  test("the guide's Go code takes over and hands back without losing a request", async () => {
    const sources = [join(directory, 'serve.go'), join(directory, 'prices.go')];
    writeFileSync(sources[0]!, blocks('go')[0]!);
    cpSync('specs/support/nats-programs/prices.go', sources[1]!);
    const program = { directory: join(directory, 'go'), command: [join(directory, 'go/prices')] };
    mkdirSync(program.directory);
    await buildGo(sources, program.command[0]!);
    const both = ['tea costs 4 euros', 'tea costs 5 euros'];
    expect(await repliesDuring(() => rollOut(program))).toEqual(both);
    const undo = 'troupe rollout undo deployment/prices\ntroupe rollout status deployment/prices';
    expect(await repliesDuring(() => shell(undo))).toEqual(both);
  });

  test('the C client joins the queue group', async () => {
    const spec = podSpecOf(
      buildCProgram('specs/support/nats-programs/responder.c', join(directory, 'c')),
      'prices.get',
    );
    await cluster.client.create({
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { name: 'in-c' },
      spec: { ...spec, serviceAccountName: 'prices' },
    });
    const ask = () => shell('nats --context troupe-dev-apps req prices.get tea');
    expect(await until('the pod replies', async () => /in-c/.exec(await ask())?.[0], 60_000)).toBe('in-c');
    await shell('troupe delete pod in-c');
  });
});

test('a release that replies only with errors is rejected, and the old pods keep serving', async () => {
  let output = '';
  const script = REJECT!.replace('status deployment/prices', '$& 2>&1');
  expect(await repliesDuring(async () => (output = await shell(script)))).toEqual(['', 'tea costs 4 euros']);
  const general = (text: string) => text.replaceAll(/prices-\w+-\w+|\d+/g, 'N');
  for (const line of blocks('text')[1]!.trim().split('\n')) expect(general(output)).toContain(general(line));
  await shell('troupe rollout status deployment/prices');
});

test('the first request starts a pod, also after a release that crashes, and the manifests can be applied again', async () => {
  const [apply, wait, request] = SCALE!.trim().split('\n');
  await shell(`troupe annotate deployment prices troupe.dev/trial-\n${apply}\n${wait}`);
  await shell(CRASH!.split('\n')[0]!);
  await expect(shell('troupe rollout status deployment/prices')).rejects.toThrow('prices exited with 1');
  expect(await shell(request!)).toContain('tea costs 4 euros');
  await shell('troupe rollout undo deployment/prices');
  await shell('troupe apply -f prices.yaml -f bot.yaml -f autoscaler.yaml');
  expect((await cluster.client.resource('deployments').get('prices')).spec!.replicas).toBe(1);
  expect(await shell(CLEAN_UP!)).toMatch(/deployment\S* "prices" deleted/);
});
