import {
  containerdConfig,
  containerdPaths,
  hasUserSettings,
} from '../../../../drivers/runtime/containerd/containerd-config.ts';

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

test('detects changed credentials and a changed pause image, and nothing else', () => {
  const paths = containerdPaths('/n');
  const withPassword = (password: string) => ({
    registries: {
      mirrors: new Map(),
      configs: new Map([['docker.io', { auth: { username: 'u', password } }]]),
    },
  });
  const machine = { cniConfDir: '/a', cniBinDir: '/b', ociRuntimes: [{ name: 'crun', path: '/crun' }] };
  const text = containerdConfig(paths, { ...machine, ...withPassword('a"b') });
  expect(text).toContain(
    'configs."registry-1.docker.io".auth]\n      username = "u"\n      password = "a\\"b"\n',
  );
  expect(hasUserSettings(text, paths, withPassword('a"b'))).toBe(true);
  for (const other of [{}, withPassword('c'), { ...withPassword('a"b'), sandboxImage: 'x' }])
    expect(hasUserSettings(text, paths, other)).toBe(false);
  expect(hasUserSettings(containerdConfig(paths, machine), paths, {})).toBe(true);
});
