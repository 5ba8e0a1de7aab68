// A kind belongs to one service, whose name is that of the program's package.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { defineHandlers, serve } from '../../../library/actors/index.ts';
import { Replica } from '../../../library/actors/replica.ts';
import { programPackage } from '../../../messaging/system/program-package.ts';
import { meteredService } from '../../support/growth/service.ts';

const userOf = (answer: string, options: object = {}): any =>
  defineHandlers({ kind: 'User', state: {}, mutations: { who: () => answer }, ...options });

function sharedStore() {
  const { world, client, run } = meteredService();
  let started = 0;
  const begin = (service: string | undefined, kind: any) => {
    const name = `r${++started}`;
    const options = { world: world(name), cluster: 'dev', name, credential: undefined };
    return Replica.start({ ...options, service, definitions: [kind], limits: { shards: 4 } });
  };
  const start = (service: string | undefined, kind: any) => run(begin(service, kind));
  const answers = async (kind: any) =>
    new Set(await run(Promise.all([...'abcdefgh'].map((id) => kind.of(client, id).who()))));
  return { begin, start, answers, run };
}

test('a second service with the same kind is refused, also while the first is down', async () => {
  const { start, answers, run } = sharedStore();
  const billing = await start('billing', userOf('billing'));
  await expect(start('forum', userOf('forum'))).rejects.toMatchObject({
    code: 'CONFLICT',
    message: expect.stringMatching(/service "billing", and this program is "forum".*`service: "billing"`/s),
  });
  expect(await answers(userOf(''))).toEqual(new Set(['billing']));
  await run(billing.stop());
  await expect(start('forum', userOf('forum', { state: { posts: 0 } }))).rejects.toThrow('belongs to');
});

test('of two services that start together, one runs', async () => {
  const { begin, answers, run } = sharedStore();
  const names = ['billing', 'forum'];
  const results = await run(Promise.allSettled(names.map((name) => begin(name, userOf(name)))));
  const running = names.filter((_, at) => results[at]!.status === 'fulfilled');
  expect(running).toHaveLength(1);
  expect(await answers(userOf(''))).toEqual(new Set(running));
});

test('a new release starts, and so does a service whose kind has another group', async () => {
  const { start, answers } = sharedStore();
  await start('billing', userOf('billing'));
  await start('billing', userOf('billing', { state: { cents: 0 } }));
  const Member = userOf('forum', { group: 'forum.example.com' });
  await start('forum', Member);
  expect(await answers(Member)).toEqual(new Set(['forum']));
});

test('a program without a name neither claims a kind nor frees it', async () => {
  const { start } = sharedStore();
  await start(undefined, userOf('billing'));
  await start('billing', userOf('billing'));
  await start(undefined, userOf('billing', { state: { cents: 0 } }));
  await expect(start('forum', userOf('forum'))).rejects.toThrow('belongs to the service "billing"');
});

test.each([
  [undefined, 'troupe'],
  ['billing', 'billing'],
])('with the option %s, the service is %s', async (service, name) => {
  await using app = await serve({ kinds: [userOf('')], service, time: 'virtual' });
  const { metadata } = await app.resource('customresourcedefinitions').get('users.actors.troupe.dev');
  expect(metadata.annotations?.['troupe.dev/service']).toBe(name);
});

test("the program's package is the nearest with a name, and never a dependency", () => {
  const root = mkdtempSync(join(tmpdir(), 'troupe-package-'));
  const add = (folder: string, content: object) => {
    mkdirSync(join(root, folder), { recursive: true });
    writeFileSync(join(root, folder, 'package.json'), JSON.stringify(content));
  };
  try {
    add('shop', { name: 'shop' });
    add('shop/billing', { name: 'billing' });
    add('shop/billing/dist', { type: 'module' });
    add('shop/node_modules/next', { name: 'next' });
    const scripts = [
      'shop/billing/dist/main.js',
      'shop/billing',
      'shop/node_modules/next/cli.js',
      'bundle.js',
    ];
    const names = scripts.map((script) => programPackage(join(root, script)));
    expect([...names, programPackage('')]).toEqual(['billing', 'billing', 'troupe', undefined, 'troupe']);
  } finally {
    rmSync(root, { recursive: true });
  }
});
