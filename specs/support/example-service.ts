// Builds an example that has a page from the installed package, and runs its programs on a plain nats-server.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { installPackage } from './installed-package.ts';

export type ExampleService = Awaited<ReturnType<typeof installExample>>;

export interface Program {
  readonly child: ChildProcess;
  readonly url: string;
  output(): string;
}

/** `others` are the folders of examples that it imports. */
export async function installExample(folder: string, others: string[] = []) {
  const project = await installPackage();
  const { directory } = project;
  const processes: ChildProcess[] = [];
  for (const name of [folder, ...others])
    cpSync(join(directory, 'node_modules/troupe/examples', name), join(directory, name), { recursive: true });
  // Only React and zod come from the checkout.
  const nodePaths = [resolve(import.meta.dirname, '../../node_modules')];
  const shared = {
    absWorkingDir: directory,
    bundle: true,
    format: 'esm',
    outdir: folder,
    nodePaths,
  } as const;
  const buildProgram = (file: string) =>
    build({ ...shared, entryPoints: [join(folder, file)], platform: 'node', external: ['troupe', 'xstate'] });
  await build({ ...shared, entryPoints: [join(folder, 'page.tsx')] });
  await buildProgram('server.ts');

  /** Resolves at the first match in the program's output. */
  function start(program: string, args: string[], pattern: RegExp, env: object) {
    const child = spawn(program, args, { cwd: directory, env: { ...process.env, ...env } });
    processes.push(child);
    let output = '';
    return new Promise<Program>((done, fail) => {
      const read = (text: Buffer) => {
        output += text;
        const url = pattern.exec(output)?.[1];
        if (url) done({ child, url, output: () => output });
      };
      child.stdout.on('data', read);
      child.stderr.on('data', read);
      child.on('error', fail).on('close', () => fail(new Error(output)));
    });
  }

  const nats = await start(
    process.env.NATS_SERVER || 'nats-server',
    ['-js', '-sd', 'store', '-a', '127.0.0.1', '-p', '-1'],
    /client connections on (\S+)\s.*Server is ready/s,
    { PATH: `${process.env.PATH}:/usr/sbin` },
  );
  const run = (file: string, pattern: RegExp, env = {}) =>
    start(process.execPath, [join(folder, file)], pattern, { NATS_URL: `nats://${nats.url}`, ...env });
  return {
    pathOf: (file: string) => join(directory, folder, file),
    buildProgram,
    run,
    startReplica: (env: object) => run('server.js', /^(http:\S+)\n/m, env),
    async remove() {
      const running = processes.filter((child) => child.exitCode === null && child.signalCode === null);
      await Promise.all(running.map((child) => child.kill('SIGKILL') && once(child, 'exit')));
      await project.remove();
    },
  };
}
