import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { inNode, SETUP } from './in-node.ts';

const ROOT = join(SETUP, '..');

test('each spec file, also a later one, is in exactly one job of the workflow [long]', () => {
  const { jobs } = parse(readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8'));
  const names: string[] = jobs.test.strategy.matrix.include.flatMap(
    ({ command }: { command: string }) => /--part=(?!nats-version)(\S+)$/.exec(command)?.[1] ?? [],
  );
  const later = ['system', 'exclusive', 'unit', 'sim', 'new-folder'].map(
    (one) => `specs/${one}/later.spec.ts`,
  );
  later.push('specs/system/chaos-later.spec.ts');
  const files = [...(inNode('tree.mjs', 'filesUnder', ROOT, 'specs') as string[]), ...later].filter((path) =>
    path.endsWith('.spec.ts'),
  );
  const parts = names.map((name) => inNode('parts.mjs', 'filesOfPart', name, files) as string[]);
  expect(parts.flat().sort()).toEqual(files.filter((path) => !path.startsWith('specs/machine/')).sort());
  expect(names.filter((_, index) => parts[index]!.length === 0)).toEqual([]);
});

test('the reference names the specs and the versions of the part nats-version', () => {
  const page = readFileSync(join(ROOT, 'docs/reference/nats-servers.md'), 'utf8');
  const files = inNode('tree.mjs', 'filesUnder', ROOT, 'specs');
  const listed = page.match(/(?<=^\| `)specs\/\S+(?=`)/gm)!;
  expect((inNode('parts.mjs', 'filesOfPart', 'nats-version', files) as string[]).sort()).toEqual(
    listed.sort(),
  );
  const versions = readFileSync(join(ROOT, '.github/workflows/ci.yml'), 'utf8').match(/(?<=nats: )[\d.]+/g)!;
  expect(versions.filter((version) => !page.includes(version))).toEqual([]);
});
