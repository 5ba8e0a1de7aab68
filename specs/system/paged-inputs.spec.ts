// A web tier of a later release runs its `upgrades` on the records of an earlier one, whose inputs are in pages.
import { Kvm } from '@nats-io/kv';
import { connect } from '@nats-io/transport-node';
import { assign, createMachine, fromCallback } from 'xstate';
import { connectApp, defineKind, serve } from '../../library/actors/index.ts';
import { JETSTREAM, userNats } from '../support/user-nats.ts';

const machine = createMachine({
  context: { ticks: 0 },
  invoke: { src: fromCallback(() => {}), input: () => 'x'.repeat(9_000) },
  on: { tick: { actions: assign({ ticks: ({ context }) => context.ticks + 1 }) } },
});
const up = ({ object, actor }: any) => {
  const [{ input }] = Object.values<any>(actor.machine.actors);
  return { object, actor: { ...actor, context: { ...actor.context, size: input.length } } };
};
const Task = defineKind({ kind: 'Task', machine });
const Later = defineKind({
  kind: 'Task',
  machine,
  upgrades: [{ name: 'convert', up, down: (record) => record }],
  publicContext: ({ context }) => context,
});

test('upgrades get the input for a current, a missed and a later snapshot', async () => {
  await using nats = await userNats(JETSTREAM);
  await using app = await serve({ nats: nats.url, kinds: [Task] });
  await using web = await connectApp({ nats: nats.url, kinds: [Later] });
  const handler = web.handler({ authorize: () => true });
  const get = (path: string, headers = {}) =>
    handler(new Request(`http://site/actors/tasks/a${path}`, { headers }));
  const tick = () => app.actor(Task, 'a').send({ type: 'tick' });
  await tick().then(tick);
  await using connection = await connect({ servers: nats.url });
  const stored = await (await new Kvm(connection).open('troupe_dev')).get(`${Task.kind.plural}.default.a`);
  expect(stored!.json<any>().actor.inputs).toHaveLength(1);
  const { revision, context }: any = await (await get('')).json();
  expect(context).toEqual({ ticks: 2, size: 9_000 });
  await tick().then(tick);
  const { body } = await get('/watch', { 'last-event-id': `${revision}` });
  await tick().then(tick);
  let text = '';
  for await (const chunk of body!) {
    text += Buffer.from(chunk);
    if (text.includes('"ticks":6')) break;
  }
  expect(text.match(/\d(?=,"size":9000)/g)).toEqual(['4', '5', '6']);
}, 60_000);
