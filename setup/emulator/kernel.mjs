// Downloads Debian's kernel, which has features that small virtual machines lack: ip_vs, NFS, quotas and netem. It is
// unpacked into node_modules/.cache and never installed, so the boot loader is unaffected.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { APT_OPTIONS } from '../decide.mjs';
import { step } from '../progress.mjs';
import { run, SetupProblem } from '../run.mjs';

const METAPACKAGE = 'linux-image-amd64';
const quiet = { quiet: true, env: { LC_ALL: 'C', DEBIAN_FRONTEND: 'noninteractive' } };
/** Drivers for devices that an emulated machine does not have. */
const UNUSED = [
  'sound',
  'drivers/gpu',
  'drivers/infiniband',
  'drivers/media',
  'drivers/net/ethernet',
  'drivers/net/wireless',
];

/** Resolves to `{image, modules, version}`. `modules` is the parent of that version's module directory. */
export async function ensureKernel(root) {
  const caches = join(root, 'node_modules/.cache');
  const directory = join(caches, 'troupe-kernel');
  if (!existsSync(directory)) {
    mkdirSync(caches, { recursive: true });
    const unfinished = mkdtempSync(join(caches, 'troupe-kernel-'));
    try {
      await unpack(unfinished);
      // A concurrent run may have finished first.
      if (!existsSync(directory)) renameSync(unfinished, directory);
    } finally {
      rmSync(unfinished, { recursive: true, force: true });
    }
  }
  const modules = join(directory, 'lib/modules');
  const [version] = readdirSync(modules);
  return { image: join(directory, 'boot', `vmlinuz-${version}`), modules, version };
}

async function unpack(directory) {
  const done = step("downloading Debian's kernel");
  const runOrThrow = async (program, args) => {
    const { code, output } = await run(program, args, { ...quiet, cwd: directory });
    if (code === 0) return output;
    done('failed');
    const [first] = output.split('\n').filter((line) => line.startsWith('E: '));
    throw new SetupProblem(`cannot download Debian's kernel: ${first ?? `${program} ended with ${code}`}`);
  };
  const image = await newestImage(runOrThrow);
  await runOrThrow('apt-get', ['download', '-o', 'APT::Sandbox::User=root', ...APT_OPTIONS, image]);
  const [file] = readdirSync(directory);
  await runOrThrow('dpkg-deb', ['-x', file, '.']);
  const [version] = readdirSync(join(directory, 'lib/modules'));
  for (const unused of [file, 'usr', ...UNUSED.map((name) => `lib/modules/${version}/kernel/${name}`)])
    rmSync(join(directory, unused), { recursive: true, force: true });
  await runOrThrow('/sbin/depmod', ['-b', directory, version]);
  done();
}

/** Resolves the kernel metapackage to the package that contains the kernel image. */
async function newestImage(runOrThrow) {
  const dependencies = ['apt-cache', ['depends', '--important', METAPACKAGE]];
  const found = async () => / (linux-image-\S+)$/m.exec((await run(...dependencies, quiet)).output)?.[1];
  // A machine that already has all its packages may never have fetched the package lists.
  return (
    (await found()) ??
    ((await runOrThrow('apt-get', ['update', ...APT_OPTIONS])) && (await found())) ??
    METAPACKAGE
  );
}
