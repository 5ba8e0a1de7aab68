// The home directory of an operator under test.
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { makeHome } from '../../../lab/programs/real/home.ts';

const TOOLCHAINS = ['go/pkg/mod/list', '.tool-versions', '.config/go/env', '.local/lib/python3/site.py'];
/** A shell reads the first two, which can export `KUBECONFIG`. */
const CLUSTERS = [
  '.zshenv',
  '.profile',
  '.config/nats/context/prod.json',
  '.k3d/kubeconfig.yaml',
  '.kube/prod',
];
const root = mkdtempSync(join(tmpdir(), 'troupe-home-'));
afterAll(() => rmSync(root, { recursive: true }));

test("it has the user's toolchains and none of their clusters, and its removal keeps their files", async () => {
  const [own, home] = [join(root, 'own'), join(root, 'test')];
  const files = [...TOOLCHAINS, ...CLUSTERS, '.kube/config'];
  for (const name of files) {
    mkdirSync(dirname(join(own, name)), { recursive: true });
    writeFileSync(join(own, name), name);
  }
  writeFileSync(join(root, 'kubeconfig'), 'of the test');
  await makeHome(home, join(root, 'kubeconfig'), own);
  expect([...TOOLCHAINS, ...CLUSTERS].filter((name) => existsSync(join(home, name)))).toEqual(TOOLCHAINS);
  expect(readFileSync(join(home, '.kube/config'), 'utf8')).toBe('of the test');
  // A tool can create what the user lacks.
  mkdirSync(join(home, '.cache'));
  await rm(home, { recursive: true });
  expect(files.map((name) => readFileSync(join(own, name), 'utf8'))).toEqual(files);
});
