// The project and the commands of docs/guides/sandbox.md.
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { build } from 'esbuild';
import { buildBusybox } from '../../lab/registry/images.ts';
import { dockerArchive } from './image-archives.ts';
import { MODULES, PACKAGE } from './tested-package.ts';

const PAGES = ['guides', 'reference']
  .map((folder) => readFileSync(`docs/${folder}/sandbox.md`, 'utf8'))
  .join('');

/** The first code block that has this text. */
export function block(text: string): string {
  return [...PAGES.matchAll(/```\w+\n(.*?)```/gs)].find(([, code]) => code!.includes(text))![1]!;
}

/** What the comments beside the requests say that they print. */
export const CURL_OUTPUT = [...block('curl').matchAll(/ # (.*)/g)].map(([, comment]) => comment).join('');

/** The service is compiled to `service.mjs`, and the image is BusyBox. */
export async function writeProject(project: string): Promise<void> {
  await mkdir(`${project}/node_modules`, { recursive: true });
  await symlink(PACKAGE, `${project}/node_modules/troupe`);
  await symlink(`${MODULES}/xstate`, `${project}/node_modules/xstate`);
  await writeFile(`${project}/sandbox.tar`, await dockerArchive(await buildBusybox(project), ['sandbox:1']));
  execFileSync('sh', ['-c', /^cp .*/m.exec(PAGES)![0]], { cwd: project });
  await build({
    entryPoints: [`${project}/sandbox-service.ts`],
    outfile: `${project}/service.mjs`,
    bundle: true,
    packages: 'external',
    format: 'esm',
  });
}
