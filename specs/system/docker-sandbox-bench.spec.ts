// The benchmarks of sandboxes run: beside a real dockerd, and with the bound on the memory of a copy.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import {
  CHECKOUT,
  DOCKER_TIMEOUT_MS,
  type DockerMachine,
  startDockerMachine,
} from '../support/docker/index.ts';

jest.setTimeout(DOCKER_TIMEOUT_MS);

let machine: DockerMachine;

beforeAll(async () => {
  machine = await startDockerMachine('docker');
});
afterAll(() => machine.remove());

/** The embedded cluster needs this computer's programs, so it shares only the machine's network. */
async function bench(name: string, scale: string): Promise<string> {
  const env = {
    BENCH_SCALE: scale,
    ...process.env,
    DOCKER_HOST: `unix:///proc/${machine.pid}/root/run/docker.sock`,
  };
  const command = ['-t', String(machine.pid), '-n', process.execPath, `${CHECKOUT}/dist/bench/main.js`, name];
  const { stdout } = await promisify(execFile)('nsenter', command, { env });
  if (process.env.BENCH_SCALE) process.stdout.write(stdout);
  return stdout;
}

test('the benchmark beside dockerode runs', async () => {
  const figures = (await bench('versus-dockerode', '0.2')).match(/^[\w-]+(?=\t[\d.]+\tms\t[\d.]+\t)/gm);
  expect(figures).toEqual(['sandbox-alone', 'sandbox-at-once']);
});

test('a copy of 1 GiB adds under 100 MB to the service', async () => {
  expect(Number(/^copy-memory\t(\S+)/m.exec(await bench('copy-memory', '1'))?.[1])).toBeLessThan(100);
});
