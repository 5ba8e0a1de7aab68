// Follows each section of the guide to frameworks, with the installed package and the real framework.
import { existsSync, readFileSync } from 'node:fs';
import { Agent, request } from 'node:http';
import { join } from 'node:path';
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';
import { freePort } from '../../messaging/nats-server/process.ts';
import { launchBrowser, openPage } from '../support/browser.ts';
import {
  commandsOf,
  createProject,
  filesOf,
  installFrameworks,
  type Job,
  type Project,
  sectionOf,
} from '../support/frameworks.ts';
import { INSTALL_TIMEOUT_MS, type InstalledPackage } from '../support/installed-package.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const STRICT = { strict: true, skipLibCheck: true, target: 'es2023', module: 'nodenext', types: ['node'] };
const DECORATORS = { experimentalDecorators: true, emitDecoratorMetadata: true, isolatedModules: true };
/** What the generators of the two frameworks provide. */
const GENERATED: Record<string, Record<string, string>> = {
  NestJS: {
    'tsconfig.json': JSON.stringify({
      compilerOptions: { ...STRICT, ...DECORATORS, declaration: true, rootDir: 'src', outDir: 'dist' },
    }),
  },
  'Next.js': {
    'package.json': '{}',
    'src/app/layout.tsx':
      'export default ({ children }: { children: React.ReactNode }) => <html><body>{children}</body></html>;',
  },
};
/** The warnings about the spec's own nats-server, and the summary of the compiler. */
const HARMLESS = /on one server only|set sync_interval: always|Found 0 errors/;

let installed: InstalledPackage;

jest.setTimeout(300_000);
beforeAll(async () => {
  installed = await installFrameworks();
}, 2 * INSTALL_TIMEOUT_MS);
afterAll(() => installed?.remove());

const projectOf = (stack: string, files: Record<string, string> = {}) =>
  createProject(installed.directory, { ...GENERATED[stack], ...filesOf(stack), ...files });
const post = (url: string, event: object) =>
  fetch(url, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(event),
  });
const hasItems = (project: Project, server: Job, items: number) =>
  server.serves(`${project.url}/cart`, JSON.stringify({ items }));
const warningsOf = (server: Job) =>
  server
    .output()
    .split('\n')
    .filter((line) => /"level"|error|warning/i.test(line) && !HARMLESS.test(line));

async function start(project: Project, stack: string): Promise<Job> {
  const commands = commandsOf(stack);
  for (const command of commands.slice(0, -1)) await project.run(command);
  return project.start(commands.at(-1)!);
}

/** Leaves two items in the cart. */
async function expectAnswers(project: Project, server: Job): Promise<void> {
  await hasItems(project, server, 0);
  const printed = [];
  for (const command of commandsOf('Define the actors')) printed.push(await project.run(`${command} -sS`));
  expect(sectionOf('Define the actors')).toContain(
    `prints \`${printed[0]}\`, and the second \`${printed[1]}\``,
  );
  expect((await fetch(`${project.url}/actors/carts/bob`)).status).toBe(403);
}

/** Resolves to the status of the call. Like a busy proxy, it then uses the connection until the server is gone. */
async function checkOutAndStay(url: string): Promise<number | undefined> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const send = (path: string, body?: string) =>
    new Promise<number | undefined>((resolve) => {
      const options = {
        agent,
        method: body ? 'POST' : 'GET',
        headers: { 'content-type': 'application/json' },
      };
      request(url + path, options, (response) =>
        response.resume().on('close', () => resolve(response.statusCode)),
      )
        .on('error', () => resolve(undefined))
        .end(body);
    });
  const status = await send('/actors/carts/ada/ask', '{"type":"checkOut"}');
  while (await send('/actors/none'));
  return status;
}

/** Sends SIGTERM during a call and an event stream. Resolves to the exit code or the signal. */
async function expectDrain(project: Project, server: Job): Promise<number | string> {
  const cart = `${project.url}/actors/carts/ada`;
  const streamed = (await fetch(`${cart}/watch`)).text().catch(String);
  const asked = checkOutAndStay(project.url);
  await server.serves(cart, 'running');
  server.terminate();
  const end = await server.ended();
  expect(server.output()).toContain('paid for');
  expect([await asked, await streamed, warningsOf(server)]).toEqual([
    200,
    expect.stringContaining('"items"'),
    [],
  ]);
  return end;
}

async function expectReload(project: Project, server: Job, items: number): Promise<void> {
  project.edit('src/actors.ts', '=> state.items }', '=> state.items * 10 }');
  await hasItems(project, server, items * 10);
}

/** Adds the third item. */
async function expectLivePages(url: string): Promise<void> {
  await using browser = await launchBrowser();
  const tabs = [await openPage(browser, url), await openPage(browser, url)];
  for (const { page } of tabs) await page.getByText('Items: 2').waitFor();
  await tabs[0]!.page.getByText('Items: 2').click();
  for (const { page } of tabs) await page.getByText('Items: 3').waitFor();
  // The projects have no favicon.
  expect(tabs.flatMap(({ errors }) => errors).filter((error) => !error.includes('404'))).toEqual([]);
}

/** The replicas that hold the leases of carts. */
async function localReplicas({ directory }: Project): Promise<string[]> {
  const { port, credentials } = JSON.parse(
    readFileSync(join(directory, 'data/troupe-store/access.json'), 'utf8'),
  );
  const connection = await connect({ servers: `127.0.0.1:${port}`, ...credentials });
  await using _connection = { [Symbol.asyncDispose]: () => connection.close() };
  const leases = await new Kvm(connection).open('troupe_dev_leases');
  const keys = [];
  for await (const key of await leases.keys()) if (key.includes('carts')) keys.push(key);
  const entries = await Promise.all(keys.map((key) => leases.get(key)));
  return [...new Set(entries.map((entry) => entry!.json<{ host: string }>().host))].filter(Boolean);
}

describe('servers', () => {
  test.each(['Express', 'Fastify', 'Hono', 'NestJS', 'Bun', 'Deno'])(
    '%s answers, drains and keeps the cart',
    async (stack) => {
      await using project = await projectOf(stack);
      const server = await start(project, stack);
      await expectAnswers(project, server);
      expect(await expectDrain(project, server)).toBe(stack === 'NestJS' ? 'SIGTERM' : 0);
      const next = project.start(commandsOf(stack).at(-1)!);
      await next.serves(`${project.url}/actors/carts/ada`, '"items":0');
      expect(next.output()).not.toContain('paid for');
    },
  );

  test('have no type errors', async () => {
    const files = ['Fastify', 'Hono'].map((stack) => [`src/${stack}.ts`, filesOf(stack)['src/server.ts']]);
    const settings = JSON.stringify({ compilerOptions: STRICT });
    await using project = await projectOf('Express', {
      ...Object.fromEntries(files),
      'tsconfig.json': settings,
    });
    expect(await project.run('tsc --noEmit')).toBe('');
  });
});

describe('a mistake gets an error that says what to write', () => {
  test('under a prefix of Express', async () => {
    await using project = await projectOf('Express');
    project.edit('src/server.ts', "'/actors'", "'/api/actors'");
    const url = `${project.url}/api/actors/carts/ada`;
    const mistaken = await start(project, 'Express');
    await mistaken.serves(url, 'basePath');
    await mistaken.killGroup();
    project.edit('src/actors.ts', 'authorize(', "basePath: '/api/actors', authorize(");
    await hasItems(project, await start(project, 'Express'), 0);
    expect((await post(`${url}/ask`, { type: 'add', input: 1 })).status).toBe(200);
  });

  test('with a body that Fastify has read', async () => {
    await using project = await projectOf('Fastify');
    const advice = 'Object.assign(request.raw, { body: request.body })';
    project.edit('src/server.ts', advice, 'request.raw');
    await hasItems(project, await start(project, 'Fastify'), 0);
    const response = await post(`${project.url}/actors/carts/ada/ask`, { type: 'add', input: 1 });
    expect(await response.text()).toContain(advice);
  });
});

describe('other listeners leave running work to finish', () => {
  const OWN_LISTENER = /^process\.on\(.*/m;
  const HOOKS = `import { onExit } from 'signal-exit';
    import onExit3 from 'signal-exit-3';
    for (const register of [onExit, onExit3]) register(() => console.log('cleaned up'));`;

  test.each([
    ['alone', HOOKS, 'SIGTERM'],
    ["beside the program's", `${HOOKS}\n$&`, 0],
    [
      "before the program's, which listens once",
      `${HOOKS}\nprocess.once('SIGTERM', () => server.close(() => app.close()));`,
      0,
    ],
    ['after one that closes nothing', `process.once('SIGTERM', () => {});\n${HOOKS}`, 'SIGTERM'],
  ])('signal-exit %s', async (_, code, end) => {
    await using project = await projectOf('Hono');
    project.edit('src/server.ts', OWN_LISTENER, code);
    const server = await start(project, 'Hono');
    await hasItems(project, server, 0);
    expect(await expectDrain(project, server)).toBe(end);
    expect([...new Set(server.output().match(/paid for|cleaned up/g))]).toEqual(['paid for', 'cleaned up']);
  });

  test.each([
    ['tsx src/server.ts', 'Hono', 143],
    [commandsOf('Bun')[0]!, 'Bun', 'SIGTERM'],
    [commandsOf('Deno')[0]!, 'Deno', 'SIGTERM'],
  ])('only those of %s', async (command, stack, end) => {
    await using project = await projectOf(stack);
    project.edit('src/server.ts', OWN_LISTENER, '');
    const server = project.start(command);
    await hasItems(project, server, 0);
    expect(await expectDrain(project, server)).toBe(end);
  });

  test('NestJS as CommonJS, if no module closes the app', async () => {
    await using project = await projectOf('NestJS', { 'package.json': '{}' });
    project.edit('src/app.module.ts', 'onApplicationShutdown', 'unused');
    const server = await start(project, 'NestJS');
    await hasItems(project, server, 0);
    await post(`${project.url}/actors/carts/ada/send`, { type: 'checkOut' });
    server.terminate();
    expect([await server.ended(), server.output()]).toEqual(['SIGTERM', expect.stringContaining('paid for')]);
  });
});

describe('watchers', () => {
  test.each(commandsOf('Reload after an edit'))(
    '%s restarts for an edit, and not for the store',
    async (command) => {
      await using project = await projectOf(command.includes('nest') ? 'NestJS' : 'Hono');
      project.edit('src/actors.ts', 'return { app', "console.log('replica started'); return { app");
      const server = project.start(command);
      await expectAnswers(project, server);
      await expectReload(project, server, 2);
      expect(server.output().match(/replica started/g)).toHaveLength(2);
      expect(warningsOf(server)).toEqual([]);
    },
  );
});

test('React follows the cart through Vite, which does not reload for the store', async () => {
  await using project = await projectOf('Express', filesOf('React'));
  const vite = await start(project, 'React');
  await vite.serves(project.pageUrl, 'root');
  await expectAnswers(project, await start(project, 'Express'));
  await expectLivePages(project.pageUrl);
  expect(vite.output()).not.toContain('reload');
});

describe('Next.js', () => {
  const [dev, build, serve] = commandsOf('Next.js') as [string, string, string];
  const view = { 'src/cart-view.tsx': filesOf('React')['src/cart-view.tsx']! };

  test('dev runs one replica, also after an edit', async () => {
    await using project = await projectOf('Next.js', view);
    const server = project.start(dev);
    await expectAnswers(project, server);
    await server.serves(project.url, 'You arrived');
    await expectLivePages(project.url);
    expect(await localReplicas(project)).toHaveLength(1);
    await expectReload(project, server, 3);
    await server.serves(`${project.url}/actors/carts/ada`, '"items":3');
    expect(await localReplicas(project)).toHaveLength(1);
    // It loads each route on the replica's thread, which can take seconds on a busy computer.
    expect(warningsOf(server).filter((line) => !line.includes('heartbeats were late'))).toEqual([]);
  });

  test('build connects to no store, and start runs one replica that drains', async () => {
    const address = `127.0.0.1:${await freePort('127.0.0.1')}`;
    await using nats = await userNats(`${JETSTREAM}\nhttp: "${address}"`);
    const monitor = `http://${address}/varz`;
    const connections = async () =>
      ((await (await fetch(monitor)).json()) as Record<string, number>).total_connections;
    await using project = await projectOf('Next.js', view);
    const env = { NATS_URL: nats.url };
    expect(await project.run(build, env)).not.toMatch(/warning/i);
    expect([await connections(), existsSync(join(project.directory, 'data'))]).toEqual([0, false]);

    const server = project.start(serve, env);
    await server.serves(monitor, '"total_connections": 1');
    await expectAnswers(project, server);
    await expectLivePages(project.url);
    expect(await expectDrain(project, server)).toBe('SIGTERM');
    expect(await connections()).toBe(1);

    const mistaken = project.start('next start', env);
    await hasItems(project, mistaken, 0);
    await post(`${project.url}/actors/carts/ada/send`, { type: 'checkOut' });
    mistaken.terminate();
    await mistaken.ended();
    expect(warningsOf(mistaken)).toEqual([expect.stringContaining('NEXT_MANUAL_SIG_HANDLE')]);
  });
});
