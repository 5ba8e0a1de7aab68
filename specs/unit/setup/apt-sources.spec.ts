import { inNode } from './in-node.ts';

const sources = (name: string, text: string) => {
  return inNode('apt-sources.mjs', 'sourcesOf', {
    files: [{ name, text }],
    codename: 'bookworm',
    suite: 'sid',
  });
};

const MIRROR = 'Types: deb\nURIs: http://mirror/debian\nSuites: sid\nComponents: main\n';

test('keeps the mirror and signing keys of deb822 sources, including inline keys', () => {
  const stanza = (suites: string, more = '') =>
    `Types: deb deb-src\n# as installed\nURIs: http://mirror/debian\nSuites: ${suites}\nComponents: main contrib\n${more}`;
  const key =
    'Signed-By:\n -----BEGIN PGP PUBLIC KEY BLOCK-----\n .\n mDMEY\n -----END PGP PUBLIC KEY BLOCK-----\n';
  expect(sources('a.sources', stanza('bookworm bookworm-updates'))).toBe(MIRROR);
  expect(sources('a.sources', stanza('bookworm', 'Signed-By: /keys/debian.gpg\n'))).toBe(
    `${MIRROR}Signed-By: /keys/debian.gpg\n`,
  );
  expect(sources('a.sources', `${stanza('bookworm', key)}\n${stanza('bookworm-security')}`)).toBe(
    `${MIRROR}${key.replace('By:', 'By: ')}`,
  );
  expect(sources('a.sources', stanza('bookworm', 'Enabled: no\n'))).toBe('');
});

test('keeps the mirror and signing keys of one-line sources', () => {
  const line = 'http://mirror/debian bookworm main non-free-firmware # as installed';
  expect(sources('sources.list', `deb ${line}\ndeb-src ${line}\n# deb http://other bookworm main\n`)).toBe(
    MIRROR,
  );
  expect(sources('sources.list', `deb [arch=amd64 signed-by=/keys/debian.gpg] ${line}`)).toBe(
    `${MIRROR}Signed-By: /keys/debian.gpg\n`,
  );
});

test('ignores repositories that are not for this Debian release', () => {
  expect(
    sources('a.list', 'deb http://vendor/node nodistro main\ndeb http://vendor/debian bookworm stable\n'),
  ).toBe('');
  expect(sources('a.sources', '')).toBe('');
});
