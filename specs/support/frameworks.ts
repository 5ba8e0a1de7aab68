// Projects that follow docs/guides/frameworks.md. They share one installation of the package and the frameworks.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import { freePort } from '../../messaging/nats-server/process.ts';
import { orElse } from '../../schemas/errors.ts';
import { condaProgram } from './conda-programs.ts';
import { installPackage } from './installed-package.ts';
import { untilStopped } from './local-store.ts';
import { until } from './real-cluster.ts';

/** They take 750 MB, so they are not development dependencies. */
const PACKAGES = `
  express@5.3.0 @types/express@5.0.6 fastify@5.12.10 hono@4.13.28 @hono/node-server@2.1.13
  @nestjs/cli@12.0.15 @nestjs/common@12.7.2 @nestjs/core@12.7.0 @nestjs/platform-express@12.6.3
  reflect-metadata@0.2.2 rxjs@7.8.2 next@16.5.3 vite@8.4.6 @xstate/react@6.1.0
  react@19.3.1 react-dom@19.3.1 @types/react@19.3.4 @types/react-dom@19.3.0 bun@1.5.0 deno@2.9.6
  nodemon@3.1.15 tsx@4.23.18 signal-exit@4.1.0 signal-exit-3@npm:signal-exit@3.0.7
  typescript@6.0.3 @types/node@22.20.8 xstate@5.33.4 zod@4.6.7`.match(/\S+/g)!;

/** The command line of NestJS needs Node.js 22 or later. */
const NODE = condaProgram('node-26');
const GUIDE = readFileSync(join(import.meta.dirname, '../../docs/guides/frameworks.md'), 'utf8');
const SAVED_FILE = /as `(\S+)`:\n\n```\w+\n(.*?)^```/gms;
const NO_TELEMETRY = {
  NEXT_TELEMETRY_DISABLED: '1',
  DO_NOT_TRACK: '1',
  DENO_NO_UPDATE_CHECK: '1',
  NO_UPDATE_NOTIFIER: '1',
};
/** `next dev` looks for a newer release, and has no setting against that. */
const LOCAL_FETCH = `const { fetch } = globalThis;
  globalThis.fetch = async (to, init) => /^https:/.test(to.url ?? to) ? Response.error() : fetch(to, init);`;

export async function installFrameworks() {
  const installed = await installPackage();
  try {
    await installed.run(
      'npm',
      'install',
      '--prefer-offline',
      '--no-audit',
      '--no-fund',
      '--save-exact',
      ...PACKAGES,
    );
    return installed;
  } catch (error) {
    await installed.remove();
    throw error;
  }
}

export function sectionOf(title: string): string {
  return GUIDE.split(/^## /m).find((text) => text.startsWith(`${title}\n`))!;
}

export function filesOf(title: string): Record<string, string> {
  return Object.fromEntries([...sectionOf(title).matchAll(SAVED_FILE)].map(([, name, text]) => [name, text]));
}

/** Without those that install packages. */
export function commandsOf(title: string): string[] {
  const lines = [...sectionOf(title).matchAll(/^```sh\n(.*?)\n```/gms)].flatMap(([, text]) =>
    text!.split('\n'),
  );
  return lines.filter((line) => !line.startsWith('npm install'));
}

export type Project = Awaited<ReturnType<typeof createProject>>;
export type Job = ReturnType<typeof startCommand>;

/** Has the guide's actors and `files`. Free ports replace those of the guide. */
export async function createProject(installation: string, files: Record<string, string>) {
  const directory = mkdtempSync(join(installation, 'project-'));
  const port = String(await freePort('127.0.0.1'));
  const pagePort = String(await freePort('127.0.0.1'));
  const withPorts = (text: string) => text.replace(/\b3000\b/g, port).replace(/\b5173\b/g, pagePort);
  const given = { 'package.json': '{"type":"module"}', '.local-fetch.cjs': LOCAL_FETCH };
  for (const [name, text] of Object.entries({ ...given, ...filesOf('Define the actors'), ...files })) {
    mkdirSync(dirname(join(directory, name)), { recursive: true });
    writeFileSync(join(directory, name), withPorts(text));
  }
  const env = {
    ...NO_TELEMETRY,
    PATH: [dirname(NODE), join(installation, 'node_modules/.bin'), process.env.PATH].join(':'),
    HOME: join(installation, '../home'),
    NATS_SERVER: process.env.NATS_SERVER,
    NODE_OPTIONS: `--require ${directory}/.local-fetch.cjs`,
    PORT: port,
  };
  const jobs: Job[] = [];
  const start = (command: string, more: NodeJS.ProcessEnv = {}) => {
    jobs.push(
      startCommand(withPorts(command).replace(/npx |node_modules\/.bin\//, ''), directory, {
        ...env,
        ...more,
      }),
    );
    return jobs.at(-1)!;
  };
  return {
    directory,
    url: `http://localhost:${port}`,
    pageUrl: `http://localhost:${pagePort}`,
    start,
    async run(command: string, more?: NodeJS.ProcessEnv): Promise<string> {
      const job = start(command, more);
      if ((await job.ended(120_000)) !== 0) throw new Error(`${command} failed:\n${job.output()}`);
      return job.output();
    },
    edit(name: string, from: string | RegExp, to: string): void {
      const text = readFileSync(join(directory, name), 'utf8');
      expect(text).toMatch(from);
      writeFileSync(join(directory, name), text.replace(from, to));
    },
    async [Symbol.asyncDispose]() {
      await Promise.all(jobs.map((job) => job.killGroup()));
      await untilStopped(directory);
      rmSync(directory, { recursive: true, maxRetries: 5 });
    },
  };
}

function startCommand(command: string, cwd: string, env: NodeJS.ProcessEnv) {
  const child = spawn('sh', ['-c', `exec env ${command}`], { cwd, env, detached: true });
  const exited = once(child, 'exit');
  let text = '';
  let end: number | string | undefined;
  for (const stream of [child.stdout, child.stderr]) stream.on('data', (chunk) => (text += chunk));
  child.on('close', (code, signal) => (end = code ?? signal!));
  const output = () => stripVTControlCharacters(text);
  const withOutput = (error: Error): never => {
    throw new Error(`${command}: ${error.message}\n${output()}`);
  };
  return {
    output,
    terminate: () => child.kill('SIGTERM'),
    /** Resolves to the exit code or the signal. */
    ended: (withinMs = 20_000) => until('its end', () => end, withinMs).catch(withOutput),
    /** Waits until a GET has this text in its response. */
    async serves(url: string, expected: string): Promise<void> {
      let body = '';
      await until(`${expected} at ${url}`, async () => {
        if (end !== undefined) throw new Error(`ended with ${end}`);
        body = await fetch(url)
          .then((response) => response.text())
          .catch(() => '');
        return body.includes(expected) || undefined;
      }).catch((error) => withOutput(new Error(`${error.message}, but ${body.slice(0, 300)}`)));
    },
    async killGroup(): Promise<void> {
      if (end === undefined) orElse(false, () => process.kill(-child.pid!, 'SIGKILL'));
      await exited;
    },
  };
}
