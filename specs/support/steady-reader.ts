// Reads continuously through a host's API while objects change.
import type { Client } from '../../messaging/client/index.ts';
import { clock } from '../conformance/worlds.ts';

/** Alternates `get` and `list` requests until it is stopped. */
export function steadyReader(client: Client, hangMs: number) {
  let isOn = true;
  let count = 0;
  // Keeps writing, so that lists have to wait for a revision that the hosts have not seen yet.
  const changing = (async () => {
    for (let number = 0; isOn; number += 1) {
      const change = { metadata: { annotations: { number: String(number) } } };
      await client.patch('namespaces', 'default', change).catch(() => {});
      await clock.sleep(50);
    }
  })();
  const running = (async () => {
    while (isOn) {
      if (count % 2 === 0) await client.get('namespaces', 'default');
      else await client.list('namespaces');
      count += 1;
      await clock.sleep(10);
    }
  })();
  return {
    async more(): Promise<void> {
      const wanted = count + 2;
      for (const until = clock.monotonic() + hangMs; count < wanted; await clock.sleep(10)) {
        if (clock.monotonic() > until) throw new Error('no read is answered any more');
      }
    },
    async stop(): Promise<void> {
      isOn = false;
      await Promise.all([running, changing]);
    },
  };
}
