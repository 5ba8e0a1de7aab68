// Builds an image from programs of this computer, so that the examples need neither Docker nor a registry.
import { execFileSync, spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';

const LAYER = `umask 022; mkdir -p root/bin root/etc root/usr/local/bin; mkdir -m 1777 root/tmp
  printf 'root:x:0:0::/:/bin/sh\\nnobody:x:65534:65534::/:/bin/sh\\n' >root/etc/passwd
  for name in $(busybox --list); do ln -s /usr/local/bin/busybox "root/bin/$name"; done
  for file; do mkdir -p "root$(dirname "$file")"; cp -RLT "$file" "root$file"; done
  for file; do [ -d "$file" ] || [ -e "root/usr/local/bin/\${file##*/}" ] || ln -sf "$file" root/usr/local/bin; done
  tar -cf layer.tar -C root .`;

/**
 * Returns the path of an archive like that of `docker save`, which is deleted when the process exits. `files` are
 * programs on PATH, or paths of files and directories. The image also gets their libraries, and busybox.
 */
export function imageOf(name, files) {
  const paths = ['busybox', ...files].map(locate);
  const cwd = mkdtempSync(join(tmpdir(), 'troupe-image-'));
  process.once('exit', () => rmSync(cwd, { recursive: true, force: true }));
  execFileSync('sh', ['-ec', LAYER, 'sh', ...new Set([...paths, ...paths.flatMap(librariesOf)])], { cwd });
  const digest = createHash('sha256').update(readFileSync(join(cwd, 'layer.tar')));
  const config = {
    os: 'linux',
    architecture: process.arch === 'x64' ? 'amd64' : process.arch,
    config: { Env: ['PATH=/usr/local/bin:/bin'] },
    rootfs: { type: 'layers', diff_ids: [`sha256:${digest.digest('hex')}`] },
  };
  const manifest = [{ Config: 'config.json', RepoTags: [name], Layers: ['layer.tar'] }];
  writeFileSync(join(cwd, 'config.json'), JSON.stringify(config));
  writeFileSync(join(cwd, 'manifest.json'), JSON.stringify(manifest));
  execFileSync('tar', ['-cf', 'image.tar', 'layer.tar', 'config.json', 'manifest.json'], { cwd });
  return join(cwd, 'image.tar');
}

function locate(file) {
  if (file.includes('/')) return resolve(file);
  const path = String(spawnSync('sh', ['-c', 'command -v "$0"', file]).stdout).trim();
  if (!path) throw new Error(`${file} is not on PATH: install it, or give its path`);
  return path;
}

function librariesOf(path) {
  return String(spawnSync('ldd', [path]).stdout).match(/\/\S+(?= \(0x)/g) ?? [];
}
