// The benchmark runs, so the built proxy carries messages and requests.
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

test('the benchmark of the NATS proxy runs', async () => {
  const env = { ...process.env, BENCH_SCALE: '0.01' };
  const { stdout } = await promisify(execFile)(process.execPath, ['dist/bench/main.js', 'nats-proxy'], {
    env,
  });
  expect(stdout).toMatch(/^nats-proxy-16kib\t[\d.]+\tmessages\/s\t[\d.]+\t/m);
}, 120_000);
