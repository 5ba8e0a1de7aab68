// Probes of a replica on a real nats-server, and of what other NATS clients see there. Each uses its own cluster name.
import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@nats-io/transport-node';
import { defineHandlers, defineKind, publish, serve } from 'troupe/actors';
import { assign, createMachine, fromPromise } from 'xstate';
import { fieldsOf } from './shapes.mjs';

const TIMEOUT = { timeout: 30_000 };
/** A replica writes its newest format only after it has seen for some heartbeats that no older one runs. */
const NEWEST_FORMAT_MS = 6_000;

async function start({ nats, logger }, cluster, ...kinds) {
  const [app, connection] = [await serve({ nats, cluster, kinds, logger }), await connect({ servers: nats })];
  return { app, connection, close: () => Promise.all([app.close(), connection.close()]) };
}

export async function asyncContext(world) {
  const storage = new AsyncLocalStorage();
  const look = async () => storage.getStore() ?? 'none';
  const Till = defineHandlers({ kind: 'Till', state: {}, handlers: { look }, ...world.chosen });
  const onDone = { target: 'done', actions: assign({ seen: ({ event }) => event.output }) };
  const states = {
    idle: { on: { look: 'looking' } },
    looking: { invoke: { src: fromPromise(look), onDone } },
    done: {},
  };
  const Probe = defineKind({
    kind: 'Probe',
    machine: createMachine({ context: {}, initial: 'idle', states }),
    ...world.chosen,
  });
  const { app, close } = await storage.run('that of serve', () => start(world, 'context', Till, Probe));
  const observed = await storage.run('that of the caller', async () => ({
    'of a handler': { same: await Till.of(app, 'a').look() },
    'of an invocation': {
      same: (await app.actor(Probe, 'a').ask({ type: 'look' }, { until: 'done' })).status.context.seen,
    },
  }));
  await close();
  return observed;
}

export async function bucket(world) {
  const on = { write: { actions: assign({ text: ({ event }) => event.text }) } };
  const Draft = defineKind({ kind: 'Draft', machine: createMachine({ context: {}, on }), ...world.chosen });
  const write = async ({ state }, text) => {
    state.text = text;
  };
  const Note = defineHandlers({ kind: 'Note', state: { text: '' }, handlers: { write }, ...world.chosen });
  const { app, connection, close } = await start(world, 'bucket', Draft, Note);
  await sleep(NEWEST_FORMAT_MS);
  const observed = {};
  for (const length of [100, 20_000]) {
    const text = 'x'.repeat(length);
    await app.actor(Draft, 'a').send({ type: 'write', text });
    await Note.of(app, 'a').write(text);
    for (const plural of ['drafts', 'notes']) {
      const query = JSON.stringify({
        last_by_subj: `$KV.troupe_bucket.${plural}_actors_troupe_dev.default.a`,
      });
      const reply = await connection.request('$JS.API.STREAM.MSG.GET.KV_troupe_bucket', query, TIMEOUT);
      const json = Buffer.from(reply.json().message.data, 'base64').toString();
      const { object, actor } = JSON.parse(json, (_, value) => (value === text ? true : value));
      const whole = fieldsOf(actor.context, '.actor.context').filter((field) =>
        field.endsWith('.text: boolean'),
      );
      observed[`${plural} with ${length} characters`] = {
        includes: [...fieldsOf(object, '.object'), ...whole],
      };
    }
  }
  await close();
  return observed;
}

export async function subjects(world) {
  const on = {
    add: { actions: assign({ cents: 1 }) },
    pay: { actions: publish({ subject: 'shop.paid', data: { cents: 1 } }) },
  };
  const Cart = defineKind({ kind: 'Cart', machine: createMachine({ context: { cents: 0 }, on }) });
  const { connection, close } = await start(world, 'subjects', Cart);
  const [facts, published] = ['troupe.subjects.fact.>', 'shop.>'].map((one) =>
    connection.subscribe(one, TIMEOUT),
  );
  const observed = {};
  const shapeOf = (message) => [...(message.headers?.keys() ?? []), ...fieldsOf(message.json())];
  for (const [subject, body = ''] of [
    ['actor.send.carts.default.a', '{"type":"add"}'],
    ['actor.ask.carts.default.a', '{"type":"pay"}'],
    ['actor.ask.carts.default.a', '{"type":"unknown"}'],
    ['actor.get.carts.default.a'],
    ['actor.history.carts.default.a'],
    ['api.get.carts.default.a'],
    ['api.list.carts.default._'],
    ['actor.delete.carts.default.a'],
  ]) {
    const reply = await connection.request(`troupe.subjects.${subject}`, body, TIMEOUT);
    observed[`the reply to ${subject} ${body}`.trim()] = { includes: shapeOf(reply) };
  }
  for await (const message of published) {
    observed[`a message to ${message.subject}`] = { includes: shapeOf(message) };
    break;
  }
  for await (const message of facts) {
    if (!message.subject.includes('.carts')) continue;
    observed[`a fact on ${message.subject}`] ??= { includes: shapeOf(message) };
    if (message.subject.includes('.deleted')) break;
  }
  await close();
  return observed;
}
