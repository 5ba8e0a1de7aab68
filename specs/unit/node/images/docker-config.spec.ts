import { credentialsFor, readDockerConfig } from '../../../../actors/node/agent/images/docker-config.ts';

const auth = (user: string, password: string) => Buffer.from(`${user}:${password}`).toString('base64');
const config = (auths: object) => readDockerConfig(JSON.stringify({ auths }), 'dockerconfigjson');

/** Returns the usernames that match a repository. Each registry entry uses its own key as the username. */
function usersFor(repository: string, ...registries: string[]): (string | undefined)[] {
  const entries = registries.map((registry) => [registry, { username: registry, password: 'p' }]);
  return credentialsFor(repository, config(Object.fromEntries(entries))).map(({ username }) => username);
}

test.each([
  ['registry.example/team/web', ['registry.example'], ['registry.example']],
  ['registry.example/team/web', ['https://registry.example/v2/'], ['https://registry.example/v2/']],
  ['registry.example/team/web', ['registry.example:5000'], []],
  ['registry.example:5000/web', ['registry.example:5000'], ['registry.example:5000']],
  ['registry.example/team/web', ['registry.example/other'], []],
  ['a.example.io/web', ['*.example.io'], ['*.example.io']],
  ['a.b.example.io/web', ['*.example.io'], []],
  ['aexample.io/web', ['a.example.io', 'a*.io'], ['a*.io']],
  ['docker.io/library/nginx', ['https://index.docker.io/v1/'], ['https://index.docker.io/v1/']],
  ['docker.io/library/nginx', ['index.docker.io', 'docker.io'], ['docker.io']],
  ['quay.io/web', ['https://index.docker.io/v1/'], []],
  [
    'registry.example/team/web',
    ['registry.example', 'registry.example/team', 'registry.example/team/web'],
    ['registry.example/team/web', 'registry.example/team', 'registry.example'],
  ],
])('for %s, the entries %j match as %j, in this order', (repository, registries, users) => {
  expect(usersFor(repository, ...registries)).toEqual(users);
});

test('tries several Secrets for one registry in their given order', () => {
  const first = config({ 'r.example': { username: 'one', password: '1' } });
  const second = config({ 'r.example': { auth: auth('two', '2:3') } });
  expect(credentialsFor('r.example/a', [...first, ...second])).toEqual([
    { username: 'one', password: '1' },
    { username: 'two', password: '2:3' },
  ]);
});

test('prefers auth over username and password, and reads the legacy dockercfg format', () => {
  const text = JSON.stringify({ 'r.example': { username: 'x', password: 'y', auth: auth('u', 'p') } });
  expect(readDockerConfig(text, 'dockercfg')).toEqual([
    { where: 'r.example', auth: { username: 'u', password: 'p' } },
  ]);
});

test.each([
  ['{"auths": {"r.example": {"auth": "hunter2"', 'the docker config is not JSON'],
  ['{"auths": "hunter2"}', 'auths: must be an object'],
  ['{"auths": {"r.example": "hunter2"}}', 'r.example: must be an object'],
  [
    `{"auths": {"r.example": {"auth": "${btoa('hunter2')}"}}}`,
    'r.example: auth must be base64 of user:password',
  ],
])('rejects %s without revealing its content', (text, message) => {
  expect(() => readDockerConfig(text, 'dockerconfigjson')).toThrow(
    expect.objectContaining({ code: 'BAD_REQUEST', message }),
  );
});
