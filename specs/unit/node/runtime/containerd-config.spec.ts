import {
  containerdConfig,
  containerdPaths,
  mirrorConfig,
} from '../../../../actors/node/drivers/runtime/containerd-config.ts';

test('keeps all state in its own directory, and makes the first OCI runtime the default', () => {
  const text = containerdConfig(containerdPaths('/n'), {
    cniConfDir: '/n/cni',
    cniBinDir: '/usr/lib/cni',
    sandboxImage: 'registry.k8s.io/pause:3.6',
    ociRuntimes: [
      { name: 'crun', path: '/usr/bin/crun' },
      { name: 'runc', path: '/usr/sbin/runc' },
    ],
  });
  const lines = text.split('\n').map((line) => line.trim());
  for (const line of [
    'root = "/n/root"',
    'state = "/n/state"',
    'address = "/n/containerd.sock"',
    'path = "/n/opt"',
    'config_path = "/n/certs.d"',
    'default_runtime_name = "crun"',
    'BinaryName = "/usr/sbin/runc"',
    'restrict_oom_score_adj = true',
    'netns_mounts_under_state_dir = true',
    'stream_server_address = "127.0.0.1"',
  ]) {
    expect(lines).toContain(line);
  }
});

test('escapes quotes and newlines in paths', () => {
  const evil = '/n"\n[plugins]\\';
  const text = containerdConfig(containerdPaths(evil), {
    cniConfDir: evil,
    cniBinDir: evil,
    sandboxImage: 'x',
    ociRuntimes: [{ name: 'crun', path: '/usr/bin/crun' }],
  });
  expect(text.split('\n').filter((line) => line.startsWith('[plugins]'))).toEqual([]);
  expect(text).toContain('conf_dir = "/n\\"\\n[plugins]\\\\"');
});

test('sets a mirror as the server too, so that the upstream registry is never contacted', () => {
  expect(mirrorConfig('http://127.0.0.1:5000')).toBe(
    'server = "http://127.0.0.1:5000"\n[host."http://127.0.0.1:5000"]\n  capabilities = ["pull", "resolve"]\n',
  );
});
