// The processes of a restart load while the store is checked and started, and do nothing else until it is ready.
import { execFile, execFileSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { checkpointPath } from '../../daemon/store/checkpoint.ts';
import { streamFolder } from '../../daemon/store/maintenance.ts';
import { programPath, roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);
/** A process that did not wait would have written to its log by then. */
const LOAD_MS = 2_000;
const home = mkdtempSync(join(tmpdir(), 'troupe-standby-'));
const paths = statePaths(join(home, 'state'));
const permits = join(home, 'permits');
const waiting = join(home, 'waiting');
const gated = { ...process.env, PATH: `${home}:${process.env.PATH}` };

const troupe = (env: NodeJS.ProcessEnv, verb: string, ...flags: string[]) =>
  promisify(execFile)(process.execPath, [programPath(), verb, '--directory', paths.directory, ...flags], {
    env,
  });
const up = (env = process.env) => troupe(env, 'up', '--detach', '--runtime=simulated');
const logs = (...roles: string[]) => roles.map((role) => readFileSync(paths.log(role), 'utf8'));
const running = () => roleProcesses(paths.directory);
const untilRunning = (...roles: string[]) =>
  until(
    `only these run: ${roles}`,
    () =>
      `${running()
        .map(({ role }) => role)
        .sort()}` === `${roles}` || undefined,
  );
const letOneServerStart = () => mkdirSync(permits);

beforeAll(async () => {
  const server = execFileSync('sh', ['-c', 'command -v nats-server'], { encoding: 'utf8' }).trim();
  const wait = `until rmdir '${permits}' 2>/dev/null; do [ -d '${home}' ] || exit; sleep 0.05; done`;
  const gate = `touch '${waiting}'; ${wait}; rm '${waiting}'`;
  const script = `#!/bin/sh\ncase "$*" in *.conf) ${gate};; esac\nexec '${server}' "$@"\n`;
  writeFileSync(join(home, 'nats-server'), script, { mode: 0o755 });
  await up();
  await until('the store has a checkpoint', () => existsSync(checkpointPath(paths.nats)) || undefined);
}, 120_000);
beforeEach(() => troupe(process.env, 'stop'));
afterAll(() => troupe(process.env, 'down', '--yes').finally(() => rmSync(home, { recursive: true })));

test('each process is spawned during the step before it, and starts its work after that step', async () => {
  const before = logs('up', 'host', 'node');
  const started = up(gated);
  await untilRunning('up');
  await sleep(LOAD_MS);
  expect(logs('up', 'host', 'node')).toEqual(before);
  letOneServerStart();
  await untilRunning('host', 'node', 'up');
  const early = running();
  await sleep(LOAD_MS);
  expect(logs('host', 'node')).toEqual(before.slice(1));
  letOneServerStart();
  expect((await started).stdout).toContain('is up');
  expect(running()).toEqual(early);
});

test('a host and an agent on standby exit when their supervisor is killed', async () => {
  const before = logs('host', 'node');
  letOneServerStart();
  const started = up(gated);
  const failed = expect(started).rejects.toThrow('the cluster exited during startup');
  await untilRunning('host', 'node', 'up');
  await until('nats-server is spawned', () => existsSync(waiting) || undefined);
  // Otherwise the command's rollback would terminate them.
  started.child.kill('SIGSTOP');
  try {
    process.kill(running().find(({ role }) => role === 'up')!.pid, 'SIGKILL');
    await untilRunning();
    letOneServerStart();
    await until('nats-server runs', () => serverProcesses(paths.nats)[0]);
  } finally {
    started.child.kill('SIGCONT');
  }
  await failed;
  expect(serverProcesses(paths.nats)).toEqual([]);
  expect(logs('host', 'node')).toEqual(before);
});

test.each([
  ['the command', () => up()],
  ['a supervisor that is started by itself', () => troupe(process.env, 'up', '--supervise')],
])('%s refuses a lost store, and leaves nothing running', async (_name, start) => {
  const folder = await streamFolder({ directory: paths.nats, cluster: 'dev' });
  if (folder) rmSync(folder, { recursive: true });
  const before = logs('host', 'node');
  await expect(start()).rejects.toThrow(/is damaged: .* is missing/);
  expect([...running(), ...serverProcesses(paths.nats)]).toEqual([]);
  expect(logs('host', 'node')).toEqual(before);
});
