// Runs the Vitest suite of the embedding guide, with images that are built from this computer's PostgreSQL.
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { tarOfFiles } from '../../lab/registry/tar.ts';
import { writePostgresImage } from './power-cuts/images.ts';

const ROOT = resolve(import.meta.dirname, '../..');
const run = promisify(execFile);

const DATABASE = `echo "$POSTGRES_PASSWORD" >/tmp/password
  initdb -D /tmp/data -U postgres --pwfile /tmp/password -A md5 -N
  echo 'host all all all md5' >>/tmp/data/pg_hba.conf
  exec postgres -D /tmp/data -h '*' -k ''`;
/** Serves one connection. That of a probe has no request. */
const ORDER = `read -r method path rest; [ "$method $path" = 'POST /orders' ] || exit 0
  while read -r line && [ \${#line} -gt 1 ]; do :; done
  psql "$DATABASE_URL" -qc 'CREATE TABLE IF NOT EXISTS orders (id serial); INSERT INTO orders DEFAULT VALUES' &&
  printf 'HTTP/1.1 201 Created\\r\\nContent-Length: 0\\r\\nConnection: close\\r\\n\\r\\n'`;
const COMMANDS = {
  'postgres:17': ['sh', '-ec', DATABASE],
  'shop:test': ['nc', '-ll', '-p', '8080', '-e', 'sh', '-c', ORDER],
};

export function guideSuite(): string {
  const guide = readFileSync(join(ROOT, 'docs/guides/embedding.md'), 'utf8');
  return /## Integration tests.*?```js\n(.*?)```/s.exec(guide)![1]!;
}

/** One archive with the two images of the suite. */
export async function suiteImages(directory: string): Promise<Buffer> {
  await writePostgresImage(join(directory, 'postgres.tar'), 'bin/psql');
  await run('tar', ['-xf', 'postgres.tar'], { cwd: directory });
  const base = JSON.parse(readFileSync(join(directory, 'config.json'), 'utf8'));
  const json = (name: string, value: object) => ({ name, body: Buffer.from(JSON.stringify(value)) });
  const images = Object.entries(COMMANDS);
  const manifest = images.map(([name], at) => ({
    Config: `${at}.json`,
    RepoTags: [name],
    Layers: ['layer.tar'],
  }));
  return tarOfFiles([
    { name: 'layer.tar', body: readFileSync(join(directory, 'layer.tar')) },
    ...images.map(([, Cmd], at) =>
      json(`${at}.json`, { ...base, config: { ...base.config, User: '65534', Cmd } }),
    ),
    json('manifest.json', manifest),
  ]);
}

/** Resolves to Vitest's output. */
export async function runGuideSuite(contextFile: string): Promise<string> {
  const cwd = mkdtempSync(join(ROOT, 'node_modules', '.suite-'));
  try {
    const suite = guideSuite()
      .replace("'troupe'", JSON.stringify(join(ROOT, 'dist/index.js')))
      .replace('await connect()', `await connect(${JSON.stringify({ contextFile })})`);
    // Otherwise the suite would run on the developer's own cluster.
    if (!suite.includes(contextFile)) throw new Error('the suite of the guide has no "await connect()"');
    writeFileSync(join(cwd, 'shop.test.js'), suite);
    const config = 'export default { test: { exclude: [], server: { deps: { external: [/dist/] } } } };';
    writeFileSync(join(cwd, 'vitest.config.mjs'), config);
    const args = [join(ROOT, 'node_modules/vitest/vitest.mjs'), 'run', '--testTimeout=60000'];
    return (await run(process.execPath, args, { cwd, env: { ...process.env, NO_COLOR: '1' } })).stdout;
  } finally {
    rmSync(cwd, { recursive: true });
  }
}
