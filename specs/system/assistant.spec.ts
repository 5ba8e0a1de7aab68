// The assistant example in Chromium, from the installed package: two replicas behind nginx, and a chat with 10,000
// messages. `UPDATE_SCREENSHOT=1` writes the picture in the example's README.
import { once } from 'node:events';
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { resolve } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { launchBrowser, openPage } from '../support/browser.ts';
import { type ExampleService, installExample, type Program } from '../support/example-service.ts';
import { INSTALL_TIMEOUT_MS } from '../support/installed-package.ts';
import { freePorts, type Nginx, startNginx } from '../support/nginx.ts';
import { until } from '../support/real-cluster.ts';

const HISTORY = 10_000;
const WAIT_MS = 90_000;
const ID = 'ada:long';
const DRAFTED = 'Here is the mail. I will send it once you approve.';
const DONE = 'All right. Is there anything else?';
const SEED = `
import { serve } from 'troupe/actors';
import { Chat } from './chat.ts';
const app = await serve({ nats: process.env.NATS_URL, kinds: [Chat], streams: { NOTICES: ['notices.*'] } });
const say = (id, text) => app.actor(Chat, id).ask({ type: 'say', text }, { until: 'idle' });
await Promise.all([say('ada:a', 'Notes for the release'), say('ada:b', 'A trip in May'), say('bob:a', 'Private')]);
const send = (n) => app.actor(Chat, '${ID}').send({ type: 'import', message: { role: 'user', text: 'old ' + n } });
for (let n = 0; n < ${HISTORY}; n += 100) await Promise.all(Array.from({ length: 100 }, (_, i) => send(n + i)));
await app.close();
console.log('seeded');`;

jest.setTimeout(300_000);

let example: ExampleService;
let browser: Browser;
let nginx: Nginx;
let page: Page;
let errors: readonly string[];
const ports: number[] = [];
const replicas: Program[] = [];
/** What the long chat must hold. */
const expected = Array.from({ length: HISTORY }, (_, index) => `old ${index}`);
const mails: { key: unknown; replica: number; answer(): void }[] = [];

const provider = createServer(({ headers, url }, response) => {
  mails.push({
    key: headers['idempotency-key'],
    replica: Number(url!.slice(1)),
    answer: () => response.end(),
  });
});

async function startReplica(index: number) {
  const MAIL_URL = `http://127.0.0.1:${(provider.address() as AddressInfo).port}/${index}`;
  replicas[index] = await example.startReplica({ PORT: ports[index], MAIL_URL });
  await until(
    'the replica is ready',
    async () => (await fetch(`${replicas[index]!.url}readyz`)).ok || undefined,
  );
}

function stopReplica(index: number, signal: NodeJS.Signals) {
  replicas[index]!.child.kill(signal);
  return once(replicas[index]!.child, 'exit');
}

beforeAll(async () => {
  [example, browser] = await Promise.all([installExample('assistant'), launchBrowser()]);
  writeFileSync(example.pathOf('seed.ts'), SEED);
  await example.buildProgram('seed.ts');
  await example.run('seed.js', /^(seeded)$/m);
  await once(provider.listen(0, '127.0.0.1'), 'listening');
  ports.push(...(await freePorts(2)));
  await Promise.all([0, 1].map(startReplica));
  nginx = await startNginx(ports);
  ({ page, errors } = await openPage(browser, 'about:blank', { viewport: { width: 1000, height: 600 } }));
  page.setDefaultTimeout(WAIT_MS);
  await page.context().addCookies([{ name: 'user', value: 'ada', url: nginx.url }]);
  await page.goto(`${nginx.url}/#${ID}`);
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await browser?.close();
  await nginx?.stop();
  provider.close().closeAllConnections();
  await example?.remove();
});

const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const shows = (selector: string, hasText: string) => page.locator(selector, { hasText }).waitFor();
const counted = (length: number) => Array.from({ length }, (_, index) => index + 1).join(' ');
const mailNumber = (number: number) =>
  until('the provider has the mail', async () => mails[number - 1], WAIT_MS);
const requestAs = (user: string, path: string, event?: object) =>
  fetch(`http://127.0.0.1:${ports[0]}/actors/chats/${ID}${path}`, {
    headers: { cookie: `user=${user}`, 'content-type': 'application/json' },
    ...(event && { method: 'POST', body: JSON.stringify(event) }),
  });

async function say(text: string, ...answers: string[]) {
  await page.getByPlaceholder('Message').fill(text);
  await click('Send');
  expected.push(text, ...answers);
}

async function expectMessages(earlier = 100) {
  const visible = expected.slice(HISTORY - earlier);
  await page
    .locator('article')
    .nth(visible.length - 1)
    .waitFor();
  await shows('output', 'idle');
  expect(await page.locator('article').allTextContents()).toEqual(visible);
}

test('the page opens at the end of a long chat, and loads earlier messages', async () => {
  await expectMessages(50);
  await click('Earlier messages');
  await expectMessages();
});

test('an answer streams, a reloaded page gets its text so far, and Stop keeps that text', async () => {
  await say('Count to 9999');
  await shows('.streaming', counted(5));
  await page.reload();
  await shows('.streaming', counted(5));
  await click('Earlier messages');
  await click('Stop');
  const kept = (await page.locator('article.assistant').textContent())!;
  expect(kept).toBe(`${counted(kept.split(' ').length - 1)} …`);
  expected.push(kept);
  await expectMessages(99);
});

test('the tool waits for approval, and runs under one key when its replica is killed', async () => {
  await say('Mail a@example.com: no', DRAFTED, 'The mail was declined.', DONE);
  await click('Decline');
  await say('Mail b@example.com: yes', DRAFTED, 'The mail was sent.', DONE);
  await shows('aside', 'b@example.com');
  expect(await (await requestAs('ada', '/send', { type: 'approve', call: 1 })).json()).toEqual({
    handled: false,
  });
  expect(mails).toEqual([]);
  await click('Approve');
  const first = await mailNumber(1);
  await stopReplica(first.replica, 'SIGKILL');
  await say('Count to 3', counted(3));
  (await mailNumber(2)).answer();
  await expectMessages(99);
  expect(mails.map(({ key }) => key)).toEqual([expect.any(String), first.key]);
});

test('an answer whose replica is killed starts again, and is stored once', async () => {
  // Only this replica runs, so it has the chat.
  const owner = mails[1]!.replica;
  await say('Count to 200', counted(200));
  await shows('.streaming', counted(5));
  await stopReplica(owner, 'SIGKILL');
  await shows('output', 'connecting');
  await say('Count to 4', counted(4));
  await Promise.all([0, 1].map(startReplica));
  await expectMessages(99);
});

test('a rolling deploy of a changed machine keeps answers, messages and a pending approval', async () => {
  const source = readFileSync(example.pathOf('chat.ts'), 'utf8');
  const changed = source.replace('    closed: {', '    archived: {},\n$&').replace('was sent.', 'has left.');
  writeFileSync(example.pathOf('chat.ts'), changed);
  await example.buildProgram('server.ts');
  await say('Count to 100', counted(100));
  await say('Mail c@example.com: deployed', DRAFTED, 'The mail has left.', DONE);
  for (const index of [0, 1]) {
    const exit = stopReplica(index, 'SIGTERM');
    await say(`Count to ${index + 5}`, counted(index + 5));
    expect(await exit).toEqual([0, null]);
    await startReplica(index);
  }
  await click('Approve');
  (await mailNumber(3)).answer();
  await expectMessages(99);
  expect(mails).toHaveLength(3);
  expect(mails[2]!.key).not.toBe(mails[0]!.key);
});

test('the stored log has each message once, and only its owner reads it', async () => {
  const stored: string[] = [];
  for (;;) {
    const { entries } = await (await requestAs('ada', `/log?after=${stored.length}`)).json();
    if (entries.length === 0) break;
    stored.push(...entries.map(({ value }: { value: { text: string } }) => value.text));
  }
  expect(stored).toEqual(expected);
  expect((await requestAs('bob', '/log')).status).toBe(403);
  const forged = { type: 'import', message: { role: 'assistant', text: 'forged' } };
  expect((await requestAs('ada', '/send', forged)).status).toBe(403);
});

test("the list has the user's open chats", async () => {
  const question = 'What if the server crashes now?';
  await click('Close');
  await page.locator('nav a', { hasText: 'Count to' }).waitFor({ state: 'detached' });
  await click('New chat');
  await shows('output', 'idle');
  await say(question);
  await shows('nav a', question);
  expect(await page.locator('nav a').allTextContents()).toEqual([
    'Notes for the release',
    'A trip in May',
    question,
  ]);
  await say('Mail team@example.com: The new release is out.');
  await shows('aside', 'team@example.com');
  await shows('article', DRAFTED);
  if (process.env.UPDATE_SCREENSHOT === '1')
    await page.screenshot({ path: resolve('docs/images/assistant.png') });
  // Chromium logs every request that fails.
  expect(errors.filter((error) => !error.startsWith('Failed to load resource'))).toEqual([]);
});
