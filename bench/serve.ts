// The cost of `troupe/actors` in a new process: its import, its idle memory, and a month of virtual time.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { startNatsServer } from '../daemon/nats-server/index.ts';
import { packageFile } from '../messaging/system/package-files.ts';
import { type Figure, quantile } from './figures.ts';

const ROUNDS = 9;
const IDLE_MS = 30_000;

const cpuMsOf = (work: string) => `
const before = process.cpuUsage();
${work};
const { user, system } = process.cpuUsage(before);
console.log((user + system) / 1000);`;

const start = (options: string) => `
import { defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
const states = { on: { after: { 86400000: { target: 'on', reenter: true } } } };
const Daily = defineKind({ kind: 'Daily', machine: createMachine({ initial: 'on', states, on: { ping: {} } }) });
const app = await serve({ kinds: [Daily], ${options} });
await app.actor(Daily, 'a').send({ type: 'ping' });`;

const IDLE_MEMORY = `
await new Promise((resolve) => setTimeout(resolve, ${IDLE_MS}));
console.log(process.memoryUsage.rss() / 1e6);`;

/** Runs a program that prints one JSON value. */
export async function sample<T = number>(program: string, variables: NodeJS.ProcessEnv = {}): Promise<T> {
  const args = ['--input-type=module', '--eval', `${program}\nprocess.exit(0);`];
  const options = { cwd: dirname(packageFile('package.json')), env: { ...process.env, ...variables } };
  return JSON.parse((await promisify(execFile)(process.execPath, args, options)).stdout);
}

/** Runs a nats-server during `work`. The variable `NATS` has its connection options as JSON. */
export async function withServer<T>(work: (variables: NodeJS.ProcessEnv) => Promise<T>): Promise<T> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-bench-'));
  const server = await startNatsServer({ directory });
  try {
    return await work({ NATS: JSON.stringify({ servers: server.url, ...server.credentials }) });
  } finally {
    await server.stop();
    rmSync(directory, { recursive: true, force: true });
  }
}

async function idleMemory(variables: NodeJS.ProcessEnv): Promise<Figure> {
  const replica = sample(start('nats: JSON.parse(process.env.NATS)') + IDLE_MEMORY, variables);
  const [value, baseline] = await Promise.all([replica, sample(IDLE_MEMORY)]);
  return { name: 'serve-idle-memory', value, unit: 'MB', baseline };
}

/** `serve`: the baselines are the import of `troupe`, and an empty program. */
export async function serveCost(): Promise<Figure[]> {
  const actors: number[] = [];
  const whole: number[] = [];
  const month: number[] = [];
  for (let round = 0; round < ROUNDS; round += 1) {
    actors.push(await sample(cpuMsOf("await import('troupe/actors')")));
    whole.push(await sample(cpuMsOf("await import('troupe')")));
    month.push(await sample(start("time: 'virtual'") + cpuMsOf("await app.advance('720h')")));
  }
  return [
    { name: 'serve-import-cpu', value: quantile(actors, 0.5), unit: 'ms', baseline: quantile(whole, 0.5) },
    await withServer(idleMemory),
    { name: 'serve-30-days-cpu', value: quantile(month, 0.5), unit: 'ms' },
  ];
}
