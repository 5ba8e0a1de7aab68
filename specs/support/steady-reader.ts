// Reads continuously through a host's API while objects change.
import type { Client } from '../../client/index.ts';
import { clock } from '../conformance/worlds.ts';

/** Alternates `get` and `list` requests until it is stopped. */
export function steadyReader(client: Client, timeoutMs: number) {
  let isRunning = true;
  let count = 0;
  // Keeps writing, so that lists have to wait for a revision that the hosts have not seen yet.
  const changing = (async () => {
    for (let number = 0; isRunning; number += 1) {
      const change = { metadata: { annotations: { number: String(number) } } };
      await client.patch('namespaces', 'default', change).catch(() => {});
      await clock.sleep(50);
    }
  })();
  const running = (async () => {
    while (isRunning) {
      if (count % 2 === 0) await client.get('namespaces', 'default');
      else await client.list('namespaces');
      count += 1;
      await clock.sleep(10);
    }
  })();
  return {
    async untilProgress(): Promise<void> {
      const target = count + 2;
      for (const deadline = clock.monotonic() + timeoutMs; count < target; await clock.sleep(10)) {
        if (clock.monotonic() > deadline) throw new Error('reads no longer succeed');
      }
    },
    async stop(): Promise<void> {
      isRunning = false;
      await Promise.all([running, changing]);
    },
  };
}
