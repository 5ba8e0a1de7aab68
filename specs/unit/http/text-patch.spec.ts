import { defineKind, serve } from 'troupe/actors';
import { remoteActor } from 'troupe/browser';
import { assign, createMachine } from 'xstate';
import { textPatch } from '../../../library/http/text-patch.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import { Cart } from './cart.ts';
import { eventually, follow, siteOf, unfollowAll } from './site.ts';

test('a patch gives the new text, and its size follows the edits', () => {
  const random = seededRandom(1);
  const makers = [
    () => random.token(8),
    () => ({ name: random.token(6), isAway: false }),
    () => ['💡', '💢', ',', '', '"\n'][random.below(5)],
  ];
  for (let round = 0; round < 300; round += 1) {
    const make = makers[round % 3]!;
    const items = Array.from({ length: random.below(200) }, () => make());
    const before = JSON.stringify({ revision: 9, items });
    const edits = random.below(4);
    for (let edit = 0; edit < edits; edit += 1)
      items.splice(random.below(items.length + 1), random.below(3), ...(random.below(2) ? [make()] : []));
    const after = JSON.stringify({ revision: 10, items });
    const sent = Buffer.from(JSON.stringify(textPatch(before, after)));
    const parts = JSON.parse(`${sent}`).map((part: any) =>
      typeof part === 'string' ? part : before.slice(...part),
    );
    expect(parts.join('')).toBe(after);
    expect(sent.length).toBeLessThan(150 * (edits + 1));
  }
});

test.each(['opens', 'joins'])(
  'a page that %s a stream applies patches, and other readers get none [long]',
  async (how) => {
    const names = Array.from({ length: 500 }, (_, at) => `user ${at}`);
    const drop = { actions: assign(({ context }: any) => ({ names: context.names.toSpliced(9, 1) })) };
    const machine = createMachine({ context: { names }, on: { drop } } as any);
    const List = defineKind({ kind: 'Roster', machine, publicContext: ({ context }) => context });
    await using app = await serve({ kinds: [List, Cart] });
    const handler = app.handler({ authorize: () => true });
    const accepts: string[] = [];
    const site = siteOf((request) => {
      accepts.push(request.headers.get('accept')!);
      return handler(request);
    });
    await app.actor(List, 'a').apply({});
    if (how === 'joins') follow(remoteActor(`${site.url}/carts/a`, { fetch: site.fetch }));
    const page = remoteActor(`${site.url}/rosters/a`, { fetch: site.fetch });
    const plain = (await handler(new Request(`${site.url}/rosters/a/watch`))).body!.getReader();
    await plain.read();
    follow(page);
    for (let count = 1; count <= 10; count += 1) {
      await app.actor(List, 'a').send({ type: 'drop' });
      const context = { names: names.toSpliced(9, count) };
      await eventually(() => expect(page.getSnapshot().context).toEqual(context));
      if (count === 5) site.cut();
      let text = '';
      while (!text.includes('data:')) text = `${Buffer.from((await plain.read()).value!)}`;
      expect(text).toContain(JSON.stringify(context));
    }
    unfollowAll();
    // CORS needs the server's permission for a longer one.
    expect(accepts.filter(({ length }) => length > 128)).toEqual([]);
    expect(site.bytes).toBeLessThan(3 * JSON.stringify(names).length);
  },
);
