// Runs nats-server with a configuration of the spec's choice, as a user who owns the servers would.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findServer } from '../../daemon/nats-server/index.ts';
import type { Client } from '../../index.ts';

export interface UserNats extends AsyncDisposable {
  readonly url: string;
  readonly directory: string;
  /** Waits for a line of the server's log and returns the pattern's first group. */
  logged(pattern: RegExp): Promise<string>;
  /** Starts again on the same port. */
  restart(whileStopped: () => void): Promise<void>;
}

export const JETSTREAM = 'jetstream { store_dir: store }';

/** Relative paths in `configuration` refer to the server's temporary directory, which also receives `files`. */
export async function userNats(
  configuration: string,
  files: Record<string, string> = {},
  environment: NodeJS.ProcessEnv = process.env,
): Promise<UserNats> {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-user-nats-'));
  const all = { ...files, 'nats.conf': `host: "127.0.0.1"\nport: -1\n${configuration}\n` };
  for (const [name, text] of Object.entries(all)) writeFileSync(join(directory, name), text);
  let log = '';
  const start = (...flags: string[]) => {
    log = '';
    const started = spawn(findServer(environment), ['--config', 'nats.conf', ...flags], { cwd: directory });
    started.stderr.on('data', (chunk) => {
      log += chunk;
    });
    return [started, once(started, 'close')] as const;
  };
  let [child, exited] = start();
  const logged = async (pattern: RegExp) => {
    while (!pattern.test(log)) {
      if (child.exitCode !== null || child.signalCode !== null)
        throw new Error(`nats-server exited:\n${log}`);
      await Promise.race([once(child.stderr, 'data'), exited]);
    }
    return pattern.exec(log)![1] ?? '';
  };
  const stop = async () => {
    child.kill('SIGKILL');
    await exited;
    rmSync(directory, { recursive: true });
  };
  const url = `nats://${await logged(/client connections on (\S+)\n/)}`;
  const restart = async (whileStopped: () => void) => {
    child.kill('SIGINT');
    await exited;
    whileStopped();
    [child, exited] = start('--port', new URL(url).port);
    await logged(/Server is ready/);
  };
  return { url, directory, logged, restart, [Symbol.asyncDispose]: stop };
}

/** Exercises writes, watches, actor mailboxes and a node. */
export async function expectPodRuns(client: Client, name = 'web'): Promise<void> {
  const spec = { containers: [{ name: 'main', image: 'nginx' }] };
  await client.apply(JSON.stringify({ apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec }));
  const pod = await client.pod(name).until(({ status }) => status?.phase === 'Running', { withinMs: 30_000 });
  expect(pod.spec).toMatchObject({ nodeName: 'n1' });
}
