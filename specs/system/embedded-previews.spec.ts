// examples/previews on real containers, started as its README says.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp } from 'node:fs/promises';
import { persistentVolumes } from '../../drivers/computer/real-removal.ts';
import { leftovers, startMirror, troupe, until } from '../support/real-cluster.ts';

let mirror: Awaited<ReturnType<typeof startMirror>>;
let directory: string;
let service: ChildProcess;
let api: string;

beforeAll(async () => {
  mirror = await startMirror();
  directory = await mkdtemp('/tmp/troupe-spec-');
});
afterAll(async () => {
  service.kill('SIGKILL');
  await troupe(['down', '--yes', '--volumes', '--directory', directory]);
  await mirror.stop();
  expect(await leftovers(directory)).toEqual([]);
});

async function start(): Promise<void> {
  service = spawn(process.execPath, ['node_modules/.bin/jiti', 'examples/previews/main.ts'], {
    env: { ...process.env, DIRECTORY: directory, PORT: '0', MIRROR: mirror.url },
    stdio: ['ignore', 'pipe', 'inherit'],
    detached: true,
  });
  api = String(await Promise.race([once(service.stdout!, 'data'), once(service, 'exit')])).trim();
  expect(api).toMatch(/^http:/);
}

async function call(method: string, query = ''): Promise<{ url: string }> {
  const response = await fetch(`${api}?${query}`, { method });
  if (!response.ok) throw new Error(await response.text());
  return (await response.json()) as { url: string };
}

function untilPage({ url }: { url: string }, ...commits: string[]): Promise<true> {
  return until(`${url} lists ${commits}`, async () => {
    const response = await fetch(url, { signal: AbortSignal.timeout(2_000) }).catch(() => undefined);
    return (await response?.text()) === `${commits.join('\n')}\n` || undefined;
  });
}

test('previews keep their URLs and volumes through SIGKILL and Ctrl-C', async () => {
  await start();
  const fix = await call('PUT', 'branch=fix/login&commit=aaaaaaa');
  const main = await call('PUT', 'branch=main&commit=ccccccc');
  await untilPage(main, 'ccccccc');
  service.kill('SIGKILL');
  await once(service, 'exit');
  await untilPage(fix, 'aaaaaaa');

  await start();
  expect(await call('PUT', 'branch=fix/login&commit=bbbbbbb')).toEqual(fix);
  await untilPage(fix, 'aaaaaaa', 'bbbbbbb');
  // A restarted container would have added a line.
  await untilPage(main, 'ccccccc');
  await call('DELETE', 'branch=main');
  await until('one volume is left', () => persistentVolumes(`${directory}/node`).length === 1 || undefined);
  service.kill('SIGKILL');
  await once(service, 'exit');
  expect((await troupe(['stop', '--directory', directory])).stdout).toContain('the program that embeds it');

  await start();
  expect(await call('GET')).toEqual([fix]);
  await untilPage(fix, 'aaaaaaa', 'bbbbbbb', 'bbbbbbb');
  // A terminal signals the whole process group, which includes nats-server.
  process.kill(-service.pid!, 'SIGINT');
  expect(await once(service, 'exit')).toEqual([0, null]);
  await untilPage(fix, 'aaaaaaa', 'bbbbbbb', 'bbbbbbb');
}, 300_000);
