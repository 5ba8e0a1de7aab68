// `http-handler`: the time on a replica's thread for a mutation through `app.handler()`. The baseline is a plain route
// of the same process that makes the same call.
import { Agent } from 'node:http';
import { freePort } from '../messaging/nats-server/process.ts';
import { type Figure, quantile, scaled } from './figures.ts';
import { mainThreadSeconds } from './process-usage.ts';
import { repeat } from './repeat.ts';
import { post } from './restate/post.ts';
import { openTestbed } from './testbed.ts';

const [COUNTERS, IN_FLIGHT] = [100, 64];
const [WARM_UP_ROUNDS, ROUNDS, CALLS] = [5, 11, 2_000];

export async function httpHandler(): Promise<Figure[]> {
  await using testbed = await openTestbed({ syncAlways: true });
  const port = await freePort('127.0.0.1');
  const { pid } = await testbed.serve({ name: 'r1', kinds: ['Score'], port });
  const agent = new Agent({ keepAlive: true });
  const calls = scaled(CALLS);
  const times = { actors: [] as number[], plain: [] as number[] };
  const routes = ['actors', 'plain'] as const;
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round += 1)
    for (const route of round % 2 ? routes : routes.toReversed()) {
      const since = mainThreadSeconds(pid!).running;
      await repeat(calls, IN_FLIGHT, (index) =>
        post(agent, port, `/${route}/scores/s${index % COUNTERS}/ask`, { type: 'add' }),
      );
      if (round >= 0) times[route].push(((mainThreadSeconds(pid!).running - since) * 1e6) / calls);
    }
  agent.destroy();
  const [value, baseline] = [quantile(times.actors, 0.5), quantile(times.plain, 0.5)];
  return [{ name: 'http-handler', unit: 'µs', value, baseline }];
}
