// Measures the writes that one host completes for each second of its CPU time, while the offered load rises.
import type { ChildProcess } from 'node:child_process';
import { Agent, request } from 'node:https';
import { createSecureContext } from 'node:tls';
import { throttle } from '../lab/scenarios/throttle.ts';
import { systemClock } from '../messaging/system/index.ts';
import { type HostReport, reportOf } from './fairness.ts';
import { configMap } from './fairness-loads.ts';
import { type Figure, quantile } from './figures.ts';
import { cpuSeconds } from './process-usage.ts';
import { openTestbed } from './testbed.ts';

const SECONDS = Number(process.env.BENCH_SECONDS ?? 15);
/** This many callers keep a host busy, and more complete no more writes each second. */
const SATURATING_CALLERS = 64;
const FACTORS = [1, 10, 50];
const PERCENTS = [100, 10];
const OBJECTS = 128;
/** Until the host's code is optimized, the first load would pay for compiling it. */
const WARM_UP_SECONDS = 30;
/** The connections that are opened at once. */
const CONNECT_STEP = 400;
const MAPS = '/api/v1/namespaces/default/configmaps';

const clock = systemClock();

interface Reply {
  /** 0 if the connection failed. */
  readonly code: number;
  readonly retryAfterSeconds: number;
}

type Send = (method: string, path: string, body?: object) => Promise<Reply>;

/** `goodput`: each load with a whole core and with a tenth. The baseline is the best goodput with that share. */
export async function goodput(): Promise<Figure[]> {
  await using testbed = await openTestbed();
  const host = await testbed.spawn('api-host', 'h1');
  const send = senderOf(await reportOf(host));
  for (let index = 0; index < OBJECTS; index += 1) await send('POST', MAPS, configMap(`c${index}`, 10));
  await patchAll(send, SATURATING_CALLERS, WARM_UP_SECONDS);
  const loads = new Map(PERCENTS.map((percent) => [percent, [] as Figure[][]]));
  let open = SATURATING_CALLERS;
  for (const factor of FACTORS) {
    // Handshakes are not part of the measurement.
    while (open < SATURATING_CALLERS * factor) {
      open = Math.min(open + CONNECT_STEP, SATURATING_CALLERS * factor);
      await Promise.all(Array.from({ length: open }, () => send('GET', '/livez')));
    }
    for (const [percent, measured] of loads) measured.push(await measureLoad(host, send, percent, factor));
  }
  const figures = [...loads.values()].flatMap((measured) => {
    const baseline = Math.max(...measured.map(([rate]) => rate!.value));
    return measured.flatMap(([rate, ...others]) => [{ ...rate!, baseline }, ...others]);
  });
  const { pauses, lost } = await reportOf(host);
  return [
    ...figures,
    { name: 'goodput-shard-pauses', value: pauses, unit: 'times' },
    { name: 'goodput-shards-lost', value: lost, unit: 'shards' },
  ];
}

/** The first figure is the goodput. */
async function measureLoad(
  host: ChildProcess,
  send: Send,
  percent: number,
  factor: number,
): Promise<Figure[]> {
  const callers = SATURATING_CALLERS * factor;
  const unthrottle = throttle(clock, percent, () => {
    host.kill('SIGSTOP');
    return () => host.kill('SIGCONT');
  });
  // A throttled host needs longer to complete enough writes.
  const seconds = percent < 100 ? 3 * SECONDS : SECONDS;
  const times = new Map<number, number[]>();
  const totals = () => ({ served: times.get(200)?.length ?? 0, cpu: cpuSeconds(host.pid!) });
  const load = patchAll(send, callers, 2 * seconds, times).finally(unthrottle);
  // All callers start at once, and the first half is left for the queue to settle.
  await clock.sleep(seconds * 1_000);
  const before = totals();
  const earlyRefusals = times.get(429)?.length ?? 0;
  await clock.sleep(seconds * 1_000);
  const after = totals();
  await load;
  const settled = times.get(429)?.slice(earlyRefusals) ?? [];
  const name = `goodput-${percent}%-${factor}x`;
  return [
    { name, value: (after.served - before.served) / (after.cpu - before.cpu), unit: 'writes/CPU s' },
    ...[...times].flatMap(([code, all]) => [
      { name: `${name}-${code}`, value: all.length, unit: 'responses' },
      { name: `${name}-${code}-p50`, value: quantile(all, 0.5), unit: 'ms' },
    ]),
    ...(settled.length > 0
      ? [{ name: `${name}-429-settled-p50`, value: quantile(settled, 0.5), unit: 'ms' }]
      : []),
  ];
}

/** Each caller sends one patch at a time, and obeys `Retry-After`. `times` gets the latencies by status code. */
async function patchAll(
  send: Send,
  callers: number,
  seconds: number,
  times = new Map<number, number[]>(),
): Promise<void> {
  const endsAt = clock.monotonic() + seconds * 1_000;
  const call = async (_: unknown, index: number) => {
    for (let since = clock.monotonic(); since < endsAt; since = clock.monotonic()) {
      const body = { data: { value: `${index} ${since}` } };
      const { code, retryAfterSeconds } = await send('PATCH', `${MAPS}/c${index % OBJECTS}`, body);
      if (!times.has(code)) times.set(code, []);
      times.get(code)!.push(clock.monotonic() - since);
      if (code !== 200)
        await clock.sleep(Math.min(retryAfterSeconds * 1_000, endsAt - clock.monotonic() + 1));
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
}

function senderOf({ server, authority, administrator }: HostReport): Send {
  const secureContext = createSecureContext({ ca: authority, ...administrator });
  const agent = new Agent({ keepAlive: true, maxFreeSockets: 8_192, secureContext });
  return (method, path, body) =>
    new Promise((resolve) => {
      const headers = { 'Content-Type': `application/${method === 'PATCH' ? 'merge-patch+' : ''}json` };
      request(server + path, { method, agent, headers }, (response) => {
        const retryAfterSeconds = Number(response.headers['retry-after'] ?? 1);
        response.resume().on('close', () => resolve({ code: response.statusCode!, retryAfterSeconds }));
      })
        .on('error', () => resolve({ code: 0, retryAfterSeconds: 1 }))
        .end(body && JSON.stringify(body));
    });
}
