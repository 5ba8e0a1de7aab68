// Clients of the assistant example, without Troupe's code. For each chat, one sends numbered messages over HTTP and one
// publishes numbered notices. Each repeats its request, with the same key, until it is acknowledged.
import { readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { jetstream } from '@nats-io/jetstream';
import { connect, credsAuthenticator } from '@nats-io/transport-node';

const CHATS = ['ada:a', 'ada:b', 'ada:c', 'ada:d'];
const TIMEOUT_MS = 15_000;
const PAUSE_MS = 1_000;

export type ChatTraffic = Awaited<ReturnType<typeof startChatTraffic>>;

async function request(url: string, key?: string, event?: object) {
  const response = await fetch(url, {
    headers: {
      cookie: 'user=ada',
      'content-type': 'application/json',
      ...(key && { 'idempotency-key': key }),
    },
    signal: AbortSignal.timeout(TIMEOUT_MS),
    ...(event && { method: 'POST', body: JSON.stringify(event) }),
  });
  if (!response.ok) throw new Error(`${response.status} ${await response.text()}`);
  return response.json();
}

/** Checks that a chat has its messages once and in order, each with its answer. Resolves to their counts. */
async function checkLog(url: string): Promise<number[]> {
  const log: { role: string; text: string }[] = [];
  for (;;) {
    const { entries } = await request(`${url}/log?after=${log.length}`);
    if (entries.length === 0) break;
    log.push(...entries.map(({ value }: { value: object }) => value));
  }
  const turns = log.filter(({ role }) => role !== 'notice').map(({ text }) => text);
  const notices = log.filter(({ role }) => role === 'notice').map(({ text }) => text);
  expect(turns).toEqual(turns.map((_, at) => (at % 2 ? '1 2 3' : `${at / 2}: count to 3`)));
  expect(notices).toEqual(notices.map((_, at) => `${at}`));
  return [turns.length / 2, notices.length];
}

export async function startChatTraffic(origin: string, contextFile: string) {
  const context = JSON.parse(readFileSync(contextFile, 'utf8'));
  const connection = await connect({
    servers: context.url.split(','),
    authenticator: credsAuthenticator(readFileSync(context.creds)),
    tls: { caFile: context.ca },
    inboxPrefix: context.inbox_prefix,
    maxReconnectAttempts: -1,
    pingInterval: 5_000,
  });
  const stream = jetstream(connection, { timeout: TIMEOUT_MS });
  const urlOf = (chat: string) => `${origin}/actors/chats/${chat}`;
  const clients = CHATS.flatMap((chat) => [
    (n: number) =>
      request(`${urlOf(chat)}/ask?until=idle`, `${n}`, { type: 'say', text: `${n}: count to 3` }),
    (n: number) => stream.publish(`notices.${chat}`, `${n}`, { msgID: `${chat}/${n}` }),
  ]);
  const acknowledged = clients.map(() => 0);
  const failures: string[] = [];
  const waitsMs: number[] = [];
  let isSending = true;
  let burstEnds = clients.map(() => 0);
  const loops = clients.map(async (send, at) => {
    while (isSending) {
      const startedAt = performance.now();
      const fail = (error: Error) => void failures.push(`${new Date().toISOString()} client ${at}: ${error}`);
      while (!(await send(acknowledged[at]!).catch(fail))) {
        if (connection.isClosed()) return;
        await sleep(PAUSE_MS);
      }
      acknowledged[at]! += 1;
      waitsMs.push(performance.now() - startedAt);
      if (acknowledged[at]! >= burstEnds[at]!) await sleep(PAUSE_MS);
    }
  });
  const finish = () => {
    isSending = false;
    return Promise.all(loops);
  };
  return {
    /** The count of each client. */
    acknowledged: () => [...acknowledged],
    stored: async () => (await Promise.all(CHATS.map(urlOf).map(checkLog))).flat(),
    /** Each publisher sends `count` notices without pauses. Returns the counts at which all have been acknowledged. */
    burst(count: number) {
      burstEnds = acknowledged.map((sent, at) => sent + (at % 2) * count);
      return burstEnds;
    },
    failures,
    waitsMs,
    /** Waits for the open requests, and sends no more. */
    finish,
    close: () => Promise.all([finish(), connection.close()]),
  };
}
