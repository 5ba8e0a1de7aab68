// The volumes of a pod below a read-only mount of the node. The mount is in the namespace of another process.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import type { ContainerConfig, Runtime, SandboxConfig } from '../../actors/node/ports/runtime.ts';
import { withReadOnlySources } from '../../drivers/runtime/read-only-sources.ts';

const MOUNT = `mount -t tmpfs node /mnt; cd /mnt; mkdir -p own/folder site; touch own/file; ln -s site link
  mount --bind -o ro own site; echo mounted; exec cat`;

test('a volume is read-only if its source is, whatever the pod asks for', async () => {
  const holder = spawn('unshare', ['--mount', 'sh', '-ec', MOUNT]);
  try {
    await once(holder.stdout, 'data');
    const names = ['site', 'site/folder', 'site/file', 'link', 'own', 'missing'];
    const mounts = names.map((name) => ({
      containerPath: name,
      hostPath: `/proc/${holder.pid}/root/mnt/${name}`,
      readonly: false,
    }));
    const createContainer: Runtime['createContainer'] = async (_id, config) =>
      (config.mounts ?? []).flatMap((mount) => (mount.readonly ? mount.containerPath : [])).join(' ');
    const runtime = withReadOnlySources({ createContainer } as Runtime);
    const config: ContainerConfig = { name: 'main', attempt: 0, image: 'busybox', mounts };
    expect(await runtime.createContainer('id', config, {} as SandboxConfig)).toBe(
      'site site/folder site/file link',
    );
  } finally {
    holder.stdin.end();
  }
});
