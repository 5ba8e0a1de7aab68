// Compiles and runs the programs of examples/recipes/README.md, and checks what each promises while replicas crash.
import { spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { transformSync } from '@swc/core';
import { serve } from 'troupe/actors';
import { meteredService } from '../../support/growth/service.ts';
import { webProcess } from '../../support/web-processes.ts';

const RECIPES = readFileSync('examples/recipes/README.md', 'utf8')
  .split(/^## /m)
  .slice(1)
  .map((section) => {
    const [, title, program, output] = /^(.*?)\n.*?```ts\n(.*?)```\n\n```text\n(.*?)```/s.exec(section)!;
    return { title: title!, program: program!, output: output! };
  });

const range = (length: number) => Array.from({ length }, (_, index) => index);

function evaluate(program: string, ending: string, given: object): Promise<any> {
  const { code } = transformSync(program, {
    jsc: { target: 'es2022', parser: { syntax: 'typescript' } },
    module: { type: 'commonjs' },
  });
  const scope = { require, exports: {}, process: { env: { NATS_URL: 'memory' } }, ...given };
  const body = `return (async () => {${code}\n${ending}})()`;
  return new Function(...Object.keys(scope), body)(...Object.values(scope));
}

/** The kinds that a recipe serves, with `fakes` in place of the functions that the reader replaces. */
function kindsOf(title: string, fakes: object = {}): Promise<any[]> {
  const { program } = RECIPES.find((recipe) => recipe.title.startsWith(title))!;
  const [, definitions, kinds] = /^(.*?)await using app = .*?kinds: (\[.*?\])/s.exec(program)!;
  return evaluate(definitions!, `({ ${Object.keys(fakes)} } = fakes); return ${kinds};`, { fakes });
}

async function onTwoReplicas(title: string, fakes?: object) {
  const kinds = await kindsOf(title, fakes);
  const service = meteredService();
  const { clock, client } = service;
  const start = () => clock.until(Promise.all([service.start(kinds), service.start(kinds)]));
  await service.run(start());
  return {
    ...service,
    kinds,
    /** Kills both replicas, and starts two others. */
    async crash() {
      service.kill();
      service.kill();
      await start();
    },
    async until(holds: () => boolean) {
      for (let waited = 0; !holds() && waited < 120_000; waited += 50) await clock.advance(50);
      expect(holds()).toBe(true);
    },
    async statusOf(kind: any, id: string): Promise<any> {
      return (await clock.until<any>(client.actor(kind, id).get())).status;
    },
  };
}

test('the six programs compile', () => {
  expect(RECIPES).toHaveLength(6);
  const folder = mkdtempSync(resolve('node_modules/.recipes-'));
  try {
    for (const [at, { program }] of RECIPES.entries()) writeFileSync(join(folder, `${at}.mts`), program);
    const compilerOptions = { types: ['node'], noUnusedParameters: false };
    const config = { extends: resolve('tsconfig.json'), compilerOptions, include: ['*.mts'] };
    writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config));
    const args = ['node_modules/typescript/bin/tsc', '-p', folder, '--checkers', '1'];
    const { status, stdout } = spawnSync(process.execPath, args, { encoding: 'utf8' });
    expect({ status, stdout }).toEqual({ status: 0, stdout: '' });
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test.each(RECIPES)('$title prints what the page shows', async ({ program, output }) => {
  const lines: string[] = [];
  await evaluate(program, '', { console: { log: (...parts: unknown[]) => lines.push(parts.join(' ')) } });
  expect(`${lines.join('\n')}\n`).toBe(output);
});

test.each([0, 1, 3, 100])('the rate limit holds with a crash %i ms into a burst', async (delayMs) => {
  const { kinds, client, clock, crash } = await onTwoReplicas('Rate limiter');
  const take = (): Promise<any> => kinds[0].of(client, 'ada').take();
  const burst = async () => (await Promise.all(range(20).map(take))).filter(({ allowed }) => allowed).length;
  const first = burst();
  await clock.advance(delayMs);
  await crash();
  expect(await clock.until(first)).toBe(3);
  const { retryAfterMs } = await clock.until(take());
  await clock.advance(retryAfterMs - 1_000);
  expect(await clock.until(burst())).toBe(0);
  await clock.advance(61_000);
  expect(await clock.until(burst())).toBe(3);
});

test('the room keeps its messages and members in a crash, and drops those of a dead web process', async () => {
  const service = await onTwoReplicas('Chat room');
  const { kinds, client, clock, network, run, crash, statusOf } = service;
  const first = webProcess(service, 'web1', kinds);
  const second = webProcess(service, 'web2', kinds);
  const path = 'rooms/lobby/watch';
  const pages = [first.follow(path, 'ada'), first.follow(path, 'bob'), second.follow(path, 'bob')];
  await run(first.post('rooms/lobby/ask', 'ada', { type: 'post', input: 'one' }));
  const posted = second.post('rooms/lobby/ask', 'bob', { type: 'post', input: 'two' });
  await clock.advance(1);
  await crash();
  await run(posted);
  await clock.advance(30_000);
  expect((await statusOf(kinds[0], 'lobby')).state.online).toEqual(['ada', 'bob']);
  network.crash('web1');
  await clock.advance(30_000);
  expect((await statusOf(kinds[0], 'lobby')).state.online).toEqual(['bob']);
  expect((await run(client.actor(kinds[0], 'lobby').readLog())).entries).toMatchObject([
    { value: { by: 'ada', text: 'one' } },
    { value: { by: 'bob', text: 'two' } },
  ]);
  for (const page of pages) page.close();
});

test('a tenant runs two jobs at a time, and loses no job or place to crashes and failures', async () => {
  const runs: { tenant: string; file: string; key: string; ended?: true }[] = [];
  const peaks: Record<string, number> = {};
  async function convert({ tenant, file }: any, { key }: any): Promise<void> {
    const own: (typeof runs)[number] = { tenant, file, key };
    runs.push(own);
    const running = runs.filter((one) => one.tenant === tenant && !one.ended).map((one) => one.file);
    peaks[tenant] = Math.max(peaks[tenant] ?? 0, new Set(running).size);
    await clock.sleep(1_000);
    own.ended = true;
    if (file === '0' || file === '5') throw new Error('the file is damaged');
  }
  const { kinds, client, clock, crash, until, statusOf } = await onTwoReplicas('Job queue', { convert });
  const [Queue] = kinds;
  await clock.until(Promise.all(range(12).map((at) => Queue.of(client, 'acme').add(String(at)))));
  await clock.until(Queue.of(client, 'bakery').add('cake'));
  for (const file of ['2', '9']) {
    await until(() => runs.some((one) => one.file === file));
    await crash();
  }
  await clock.advance(60_000);
  expect(peaks).toEqual({ acme: 2, bakery: 1 });
  expect(runs[2]!.file).toBe('cake');
  expect(runs.filter(({ file }) => file === '2')).toHaveLength(2);
  expect(new Set(runs.map(({ key }) => key)).size).toBe(13);
  expect((await statusOf(Queue, 'acme')).state).toMatchObject({ running: 0, done: 10, failed: 2 });
});

describe('billing', () => {
  test('charges each cent once, despite a crash after the charge, a lost reply and repeated calls', async () => {
    const charges = new Map<string, number>();
    let requests = 0;
    async function charge({ cents }: any, { key }: any): Promise<string> {
      charges.set(key, cents);
      if (++requests === 2) throw new Error('the reply is lost');
      await clock.sleep(1_000);
      return 'paid';
    }
    const { kinds, client, clock, run, crash, until, statusOf } = await onTwoReplicas('Billing', { charge });
    const [Account, Invoice] = kinds;
    const ada = Account.of(client, 'ada');
    await clock.until(Promise.all([ada.use(700, { requestId: 'a' }), ada.bill(), ada.bill()]));
    await until(() => requests === 1);
    await crash();
    await clock.advance(180_000);
    await run(Invoice.of(client, 'ada:1').collect({ customer: 'ada', cents: 700 }));
    await run(Promise.all([ada.use(700, { requestId: 'a' }), ada.use(50, { requestId: 'b' }), ada.bill()]));
    expect(requests).toBe(4);
    expect([...charges.values()]).toEqual([700, 50]);
    expect((await statusOf(Invoice, 'ada:1')).state).toEqual({ outcome: 'paid', cents: 700 });
  });

  test('bills on the first of a month with usage, and does not repeat a declined charge', async () => {
    const charge = jest.fn(async (_bill: object) => 'declined');
    const kinds = await kindsOf('Billing', { charge });
    await using app = await serve({ kinds, time: 'virtual' });
    await kinds[0].of(app, 'ada').use(700);
    await app.advance(`${31 * 24 - 1}h`);
    expect(charge).not.toHaveBeenCalled();
    for (const hours of [2, 60 * 24]) {
      await app.advance(`${hours}h`);
      expect(charge.mock.calls.map(([bill]) => bill)).toEqual([{ customer: 'ada', cents: 700 }]);
    }
  });
});

test('more followers than an outbox holds are notified once, despite a failed query and crashes', async () => {
  const count = 2_500;
  let queries = 0;
  async function followersOf(_author: string, after: number): Promise<number[]> {
    if (++queries === 2) throw new Error('the database is away');
    if (queries === 4 || queries === 8) await clock.sleep(1_000);
    return range(Math.min(100, count - after)).map((at) => after + at + 1);
  }
  const { kinds, client, clock, run, crash, until } = await onTwoReplicas('Fan-out', { followersOf });
  const [Post, Inbox] = kinds;
  await clock.until(Post.of(client, 'hello').publish('ada'));
  for (const query of [4, 8]) {
    await until(() => queries === query);
    await crash();
  }
  await run(Post.of(client, 'hello').publish('ada'));
  await clock.advance(60_000);
  const { items } = await run(client.resource(Inbox).list());
  expect(items.map(({ status }: any) => status.state.posts)).toEqual(range(count).map(() => ['hello']));
});

describe('the agent', () => {
  const wanted = { role: 'model', tool: 'refund', text: '{}' };
  const say = (client: any, kind: unknown, text: string): Promise<string> =>
    client.actor(kind, 'ada').ask({ type: 'say', text }, { until: 'idle', withinMs: 600_000 });

  test('repeats only the interrupted call, with its key, and then takes the waiting message', async () => {
    const calls: string[] = [];
    async function model(messages: any[]): Promise<object> {
      const { text } = messages.at(-1);
      calls.push(text);
      await clock.sleep(1_000);
      return text === 'refund' ? wanted : { role: 'model', text: `re: ${text}` };
    }
    async function runTool(_message: object, key: string): Promise<string> {
      calls.push(key);
      await clock.sleep(1_000);
      return 'result';
    }
    const { kinds, client, clock, crash, until } = await onTwoReplicas('Agent', { model, runTool });
    const replies = Promise.all(['refund', 'thanks'].map((text) => say(client, kinds[0], text)));
    for (const count of [2, 4]) {
      await until(() => calls.length === count);
      await crash();
    }
    expect(await clock.until(replies)).toEqual(['re: result', 're: thanks']);
    expect(calls).toEqual(['refund', calls[1], calls[1], 'result', 'result', 'thanks']);
  });

  test.each([
    ['the model never answers', async () => 'result', 8],
    ['a tool keeps failing', () => Promise.reject(new Error('no reply')), 1],
  ])('gives up if %s', async (_title, tool, keys) => {
    const runTool = jest.fn((_message: object, _key: string) => tool());
    const { kinds, client, run } = await onTwoReplicas('Agent', { model: async () => wanted, runTool });
    for (const _ of range(2)) expect(await run(say(client, kinds[0], 'go'))).toBe('I could not finish that.');
    expect(new Set(runTool.mock.calls.map(([, key]) => key)).size).toBe(2 * keys);
  });
});
