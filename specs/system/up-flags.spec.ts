// `troupe up` with new flags on a running cluster: flags that fail, commands and processes that are interrupted, and
// the WebSocket listener. The tests share a cluster with the simulated runtime.
import { execFileSync } from 'node:child_process';
import { once } from 'node:events';
import { chmodSync, existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer as createHttpServer } from 'node:http';
import { request } from 'node:https';
import { type AddressInfo, createServer } from 'node:net';
import { credsAuthenticator, wsconnect } from '@nats-io/nats-core';
import { build } from 'esbuild';
import { WebSocket } from 'ws';
import { parse } from 'yaml';
import { serverPaths } from '../../daemon/nats-server/index.ts';
import { readPlan, statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { freePort } from '../../messaging/nats-server/process.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { isApiValidFor } from '../support/api-certificate.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import { npmEnvironment } from '../support/installed-package.ts';
import { leftovers, troupe, until } from '../support/real-cluster.ts';

jest.setTimeout(240_000);

const root = mkdtempSync('/tmp/troupe-flags-');
const paths = statePaths(`${root}/first`);
const directories = [paths.directory];
const START = '--runtime simulated --node n1';
const wordsOf = (line: string, directory = paths.directory) => [...line.split(' '), '--directory', directory];

async function run(line: string, code = 0, directory?: string, env = {}): Promise<string> {
  const result = await troupe(wordsOf(line, directory), undefined, env);
  const output = result.stdout + result.stderr;
  expect({ line, code: result.code, output }).toEqual({ line, code, output });
  return output;
}

const up = (flags = '', code = 0) => run(`up --detach ${flags}`.trim(), code);
const get = async (what: string) =>
  JSON.parse(
    (await troupe(['--context-file', paths.context, 'get', ...what.split(' '), '-o', 'json'])).stdout,
  );
const maxPods = async (node = 'n1') => (await get(`node ${node}`)).status.capacity.pods;
const apiUrl = (): string => parse(readFileSync(paths.kubeconfig, 'utf8')).clusters[0].cluster.server;

function pids(directory = paths.directory): Record<string, number | undefined> {
  const roles = roleProcesses(directory).map(({ role, pid }) => [role, pid]);
  return { ...Object.fromEntries(roles), nats: serverProcesses(statePaths(directory).nats)[0] };
}

const statusOf = (url: string) =>
  new Promise((resolve) =>
    request(`${url}/readyz`, { agent: false, rejectUnauthorized: false }, (response) =>
      resolve(response.resume().statusCode),
    )
      .on('error', (error: NodeJS.ErrnoException) => resolve(error.code))
      .end(),
  );

/** Starts a change that waits for the stopped agent to exit, and resolves while it does. */
async function beginChange(flags: string) {
  const agent = pids().node!;
  process.kill(agent, 'SIGSTOP');
  let kill!: (signal: NodeJS.Signals) => void;
  const result = troupe(wordsOf(`up --detach ${flags}`), (given) => (kill = given));
  await until('the change has begun', () => existsSync(paths.previousPlan) || undefined);
  return { result, kill, resume: () => runProgram('kill', ['-CONT', String(agent)]) };
}

beforeAll(() => up(START));

afterAll(async () => {
  for (const directory of directories.toReversed()) {
    await troupe(['down', '--yes', '--directory', directory]);
    expect(await leftovers(directory)).toEqual([]);
  }
  rmSync(root, { recursive: true });
});

test('up says what it restarts, and with the same flags restarts nothing', async () => {
  const before = pids();
  expect(await up('--max-pods 40')).toMatch(/has the new flags.*^restarting the agent$/ms);
  const after = pids();
  expect([after, await maxPods()]).toEqual([{ ...before, node: after.node }, '40']);
  expect(after.node).not.toBe(before.node);
  for (const flags of ['', `${START} --max-pods 40`]) expect(await up(flags)).toContain('is already up');
  expect(pids()).toEqual(after);
});

test('the API moves and gains names while the host runs, and only its default listener stays open', async () => {
  const [before, first, port] = [pids(), apiUrl(), await freePort('127.0.0.2')];
  const moved = await up(`--api-listen 127.0.0.2:${port} --tls-san api.example.com`);
  expect(moved).toMatch(/updating the host, without a restart.*the Kubernetes API has moved/s);
  const second = apiUrl();
  expect([second, await statusOf(first), await statusOf(second)]).toEqual([
    `https://127.0.0.2:${port}`,
    200,
    200,
  ]);
  expect(await isApiValidFor(paths.kubeconfig, 'api.example.com')).toBe(true);
  await up('--forget api-listen --forget tls-san');
  expect([apiUrl(), await statusOf(second), pids()]).toEqual([first, 'ECONNREFUSED', before]);
});

test('the audit policy is read again, and an invalid one changes nothing', async () => {
  const [log, policy] = [`${root}/audit.log`, `${root}/policy.yaml`];
  const writePolicy = (level: string) =>
    writeFileSync(policy, `{ apiVersion: audit.k8s.io/v1, kind: Policy, rules: [{ level: ${level} }] }`);
  writePolicy('None');
  await up(`--audit-log-path ${log} --audit-policy-file ${policy}`);
  await get('configmaps');
  expect(readFileSync(log, 'utf8')).toBe('');
  writePolicy('Metadata');
  expect(await up()).toContain('has the new flags');
  writePolicy('Everything');
  await troupe(wordsOf('up --detach')).then(({ code }) => expect(code).not.toBe(0));
  await get('configmaps');
  await until('the request is recorded', () => /"configmaps"/.exec(readFileSync(log, 'utf8')) ?? undefined);
  await up('--forget audit-log-path --forget audit-policy-file');
});

test('a flag that is refused, or whose port is in use, leaves every process and the remembered flags', async () => {
  const holder = createServer().listen(0, '127.0.0.1');
  await once(holder, 'listening');
  const taken = `127.0.0.1:${(holder.address() as AddressInfo).port}`;
  const before = [pids(), readPlan(paths), apiUrl()];
  const refusals = {
    [`--api-listen ${taken} --tls-san a.example --max-pods 41`]:
      'the flags were not changed: cannot listen on 127.0.0.1',
    [`--listen ${taken}`]: `--listen: cannot listen on ${taken}`,
    [`--websocket-listen ${taken}`]: `--websocket-listen: cannot listen on ${taken}`,
    '--listen 198.51.100.1': '--listen: cannot listen on 198.51.100.1',
    '--cluster other': '--cluster cannot change while the cluster runs',
    [`--server nats://${taken}`]: '--server cannot change while the cluster runs',
    '--cluster-cidr 10.1.0.0/16': '--cluster-cidr is fixed',
  };
  try {
    for (const [flags, reason] of Object.entries(refusals)) {
      expect(await up(flags, 1)).toContain(reason);
      expect([pids(), readPlan(paths), apiUrl()]).toEqual(before);
    }
    expect(await isApiValidFor(paths.kubeconfig, 'a.example')).toBe(false);
  } finally {
    holder.close();
  }
});

test('if nats-server or the host fails to start, the previous flags run again', async () => {
  const port = await freePort('127.0.0.2');
  const files = () => [paths.plan, paths.context].map((path) => readFileSync(path, 'utf8'));
  const [before, pods] = [files(), await maxPods()];
  const failures = {
    [`--listen 127.0.0.2:${port} --websocket-listen 127.0.0.2:${port}`]: 'address already in use',
    '--replicas 3 --max-pods 41': 'the host exited',
  };
  for (const [flags, reason] of Object.entries(failures)) {
    const output = await up(flags, 1);
    expect(output).toMatch(new RegExp(`error: the flags were not changed: .*${reason}`));
    expect(output).not.toContain('With the previous flags');
    expect([files(), await maxPods(), await statusOf(apiUrl())]).toEqual([before, pods, 200]);
  }
});

test('a change outlasts a Ctrl-C, and a second one is refused meanwhile', async () => {
  const { result, kill, resume } = await beginChange('--max-pods 42');
  kill('SIGINT');
  expect((await result).code).toBe(130);
  expect(await up('--max-replicas 3', 1)).toMatch(
    /another (change of flags is in progress|command has changed)/,
  );
  await resume();
  await until('the change has ended', () => !existsSync(paths.previousPlan) || undefined, 60_000);
  expect([await maxPods(), readPlan(paths)!.clusterLimits?.maxReplicas]).toEqual(['42', undefined]);
});

test('a supervisor that is killed in the middle leaves the previous flags', async () => {
  const before = [await maxPods(), readPlan(paths)];
  const { result, resume } = await beginChange('--max-pods 43');
  process.kill(pids().up!, 'SIGKILL');
  expect(await result).toMatchObject({ code: 1, stderr: expect.stringContaining('has the previous flags') });
  await resume();
  await up();
  expect([await maxPods(), readPlan(paths)]).toEqual(before);
});

test('new flags reach the processes of a killed supervisor, and outlast a crash of everything', async () => {
  const before = pids();
  process.kill(before.up!, 'SIGKILL');
  await up('--max-pods 44');
  expect([await maxPods(), pids().host, pids().nats]).toEqual(['44', before.host, before.nats]);
  for (const pid of Object.values(pids())) process.kill(pid!, 'SIGKILL');
  await up();
  expect(await maxPods()).toBe('44');
});

test('only the owner can connect to the sockets, even in a directory that others can read', async () => {
  for (const directory of [root, paths.directory]) chmodSync(directory, 0o755);
  const script = `require('net').connect(process.argv[1]).on('error', (error) => console.log(error.code))`;
  const options = { uid: 65_534, gid: 65_534, cwd: '/', encoding: 'utf8', timeout: 30_000 } as const;
  for (const role of ['up', 'host'] as const)
    expect(execFileSync(process.execPath, ['-e', script, paths.control(role)], options)).toBe('EACCES\n');
  chmodSync(paths.directory, 0o700);
});

test('a joined node gets new flags, and --listen names what has the old address', async () => {
  const directory = `${root}/joined`;
  directories.push(directory);
  const TROUPE_TOKEN = (await troupe(wordsOf('token create --uses 2'))).stdout.trim();
  await run('node join --name n2 --runtime simulated', 0, directory, { TROUPE_TOKEN });
  expect(await run('node join --max-pods 7', 0, directory)).toMatch(
    /restarting the agent.*has the new flags/s,
  );
  const before = pids(directory);
  expect(await run('node join', 0, directory)).toContain('is already running');
  expect([await maxPods('n2'), pids(directory)]).toEqual(['7', before]);
  await run('stop', 0, directory);
  await run(`credential create shop --publish echo --subscribe echo --nats ${root}/shop`);
  const output = await up('--listen 127.0.0.2');
  expect(output).toMatch(/NATS has moved from 127.0.0.1:\d+ to 127.0.0.2:\d+/);
  expect(output).toMatch(/credentials to create again: \w{12} \(service\/shop\)\n.*tokens.*\n.*: n2\n/);
});

test("the WebSocket listener admits only the application account's credentials, over TLS", async () => {
  const port = await freePort('127.0.0.1');
  const { authority, creds } = serverPaths(paths.nats);
  const before = pids();
  expect(await up(`--websocket-listen localhost:${port}`)).toContain(
    `wss://localhost:${port}, signed by ${authority}`,
  );
  expect(pids()).toEqual({ ...before, nats: expect.any(Number) });
  await run(`credential create page --publish echo --subscribe echo --nats ${root}/page`);
  const page = JSON.parse(readFileSync(`${root}/page/context.json`, 'utf8'));
  const connect = (file?: string, scheme = 'wss') =>
    wsconnect({
      servers: `${scheme}://localhost:${port}`,
      authenticator: file ? credsAuthenticator(readFileSync(file)) : undefined,
      inboxPrefix: page.inbox_prefix,
      reconnect: false,
      // Node.js 20 has no WebSocket, and this one can be given the authority.
      wsFactory: async (url) => ({
        socket: new WebSocket(url, { ca: readFileSync(authority) }) as never,
        encrypted: scheme === 'wss',
      }),
    });
  const connection = await connect(page.creds);
  connection.subscribe('echo', { callback: (_, message) => void message.respond(message.data) });
  expect((await connection.request('echo', 'hello')).string()).toBe('hello');
  await connection.close();
  for (const file of [undefined, ...['admin', 'system', 'host-n1-host', 'node-n1'].map(creds)])
    await expect(connect(file)).rejects.toThrow(/Authorization Violation/i);
  await expect(connect(page.creds, 'ws')).rejects.toThrow();
});

test("the guide's code connects from a page of another origin in Chromium", async () => {
  const listener = `localhost:${await freePort('127.0.0.1')}`;
  await up(`--websocket-listen ${listener}`);
  await run(`credential create browser --publish echo --subscribe echo --nats ${root}/browser`);
  const context = JSON.parse(readFileSync(`${root}/browser/context.json`, 'utf8'));
  const guide = readFileSync('docs/guides/nats-identity.md', 'utf8');
  const contents = `${/## Browsers.*?```js\n(.*?)```/s.exec(guide)![1]!.replace('10.0.0.1:8443', listener)}
    nats.subscribe('echo', { callback: (_, message) => message.respond(message.data) });
    document.body.textContent = (await nats.request('echo', 'hello')).string();`;
  const { outputFiles } = await build({
    stdin: { contents, resolveDir: process.cwd() },
    define: {
      creds: JSON.stringify(readFileSync(context.creds, 'utf8')),
      inboxPrefix: JSON.stringify(context.inbox_prefix),
    },
    bundle: true,
    format: 'esm',
    write: false,
  });
  await using browser = await launchBrowser();
  await using site = createHttpServer((_, response) =>
    response.setHeader('content-type', 'text/html').end('<body>'),
  ).listen(0, '127.0.0.1');
  await once(site, 'listening');
  const url = `http://127.0.0.1:${(site.address() as AddressInfo).port}`;
  // The test above checks the certificate.
  const { page, errors } = await openPage(browser, url, { ignoreHTTPSErrors: true });
  await page.addScriptTag({ type: 'module', content: outputFiles[0]!.text });
  await until('the page ends', async () => errors[0] || (await page.textContent('body')) || undefined);
  expect([errors, await page.textContent('body')]).toEqual([[], 'hello']);
  await page.close();
});

test('a cluster in the foreground gets new flags, and keeps running', async () => {
  await run('stop');
  let kill!: (signal: NodeJS.Signals) => void;
  const foreground = troupe(wordsOf('up'), (given) => (kill = given));
  await until('the API is served', () => existsSync(paths.kubeconfig) || undefined, 60_000);
  await up();
  await run('up --max-pods 45');
  expect(await maxPods()).toBe('45');
  kill('SIGINT');
  expect(await foreground).toMatchObject({
    code: 0,
    stderr: expect.stringContaining('restarting the agent'),
  });
});

test('a supervisor of the last release is left alone, with advice that works', async () => {
  const directory = `${root}/old`;
  directories.push(directory);
  const release = String(
    execFileSync(process.execPath, ['setup/last-release.mjs'], { env: npmEnvironment() }),
  );
  execFileSync(process.execPath, [
    `${release.trim()}/dist/bin/main.js`,
    ...wordsOf(`up -d ${START}`, directory),
  ]);
  const before = [pids(directory), readPlan(statePaths(directory))];
  expect(await run('up --detach', 0, directory)).toContain('is already up');
  const refusal = await run('up --detach --max-pods 9', 1, directory);
  expect([pids(directory), readPlan(statePaths(directory))]).toEqual(before);
  const [, advice] = /an earlier release of Troupe still runs the cluster: run "troupe (.*?)"/.exec(refusal)!;
  expect((await troupe(advice!.split(' '))).code).toBe(0);
  await run('up --detach --max-pods 9', 0, directory);
});
