import { librariesOf } from '../../../../lab/registry/libraries.ts';

test('resolves library dependencies through renames and cycles, and omits tools and suggestions', async () => {
  const relations: Record<string, string[]> = {
    nginx: ['Depends: libc6', 'Depends: libssl3t64', 'Depends: iproute2', 'Breaks: libnginx-old'],
    iproute2: ['Depends: libbpf1'],
    libssl3t64: ['Depends: libc6', 'Depends: libzstd1', 'PreDepends: zlib1g', 'Replaces: <libssl3>'],
    libc6: ['Depends: libgcc-s1', 'Suggests: libc-l10n'],
    'libgcc-s1': ['Depends: libc6'],
  };
  const depends = async (names: readonly string[]) =>
    names.map((name) => [name, ...(relations[name] ?? [])].join('\n  ')).join('\n');
  expect(await librariesOf('nginx', depends)).toEqual([
    'libc6',
    'libgcc-s1',
    'libssl3t64',
    'libzstd1',
    'zlib1g',
  ]);
});
