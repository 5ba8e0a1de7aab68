import { pullPolicyOf } from '../../../../actors/node/agent/images/ensure.ts';
import { type ImageName, parseImageName } from '../../../../schemas/pod/image-name.ts';

const DIGEST = `sha256:${'0a'.repeat(32)}`;

test.each([
  ['nginx', 'docker.io', 'docker.io/library/nginx', undefined, undefined],
  ['nginx:1.27', 'docker.io', 'docker.io/library/nginx', '1.27', undefined],
  ['team/web', 'docker.io', 'docker.io/team/web', undefined, undefined],
  ['index.docker.io/team/web', 'docker.io', 'docker.io/team/web', undefined, undefined],
  ['registry.example:5000/a/b:v1', 'registry.example:5000', 'registry.example:5000/a/b', 'v1', undefined],
  ['localhost/web', 'localhost', 'localhost/web', undefined, undefined],
  [`nginx@${DIGEST}`, 'docker.io', 'docker.io/library/nginx', undefined, DIGEST],
  [`ghcr.io/a/b:v1@${DIGEST}`, 'ghcr.io', 'ghcr.io/a/b', 'v1', DIGEST],
])('parses %s as %s, %s, %s, %s', (name, registry, repository, tag, digest) => {
  expect(parseImageName(name)).toEqual({ registry, repository, tag, digest });
});

test.each([
  ['NGINX', 'invalid reference format: repository name (library/NGINX) must be lowercase'],
  ['busyBOX:1', 'invalid reference format: repository name (library/busyBOX) must be lowercase'],
  [':sha-1', 'invalid reference format'],
  ['nginx:', 'invalid reference format'],
  ['registry.hub.docker.com/library//nginx:latest', 'invalid reference format'],
  ['https://docker.io/nginx', 'invalid reference format'],
  ['nginx@sha256:12', 'invalid reference format'],
  [`nginx@sha256:${'a'.repeat(40)}`, 'invalid checksum digest length'],
  [`nginx@md5:${'a'.repeat(32)}`, 'unsupported digest algorithm'],
  ['a'.repeat(300), 'repository name must not be more than 255 characters'],
  [
    'ab'.repeat(32),
    `invalid repository name (${'ab'.repeat(32)}), cannot specify 64-byte hexadecimal strings`,
  ],
])('rejects the image name %s: %s', (name, problem) => {
  expect(parseImageName(name)).toEqual({ problem });
});

test.each([
  ['nginx', undefined, 'Always'],
  ['nginx:latest', undefined, 'Always'],
  ['nginx:1', undefined, 'IfNotPresent'],
  [`nginx@${DIGEST}`, undefined, 'IfNotPresent'],
  ['nginx', 'Never', 'Never'],
])('the pull policy of %s with imagePullPolicy %s is %s', (image, requested, policy) => {
  expect(pullPolicyOf(parseImageName(image) as ImageName, requested)).toBe(policy);
});
