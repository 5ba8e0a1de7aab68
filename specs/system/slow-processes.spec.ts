// A process that Troupe supervises is not stopped for being slow.
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@nats-io/transport-node';
import { startContainerd } from '../../drivers/runtime/containerd/containerd.ts';
import { StoreProbe } from '../../messaging/nats-server/store-probe.ts';
import type { Clock } from '../../messaging/ports.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { userNats } from '../support/user-nats.ts';

const clock = systemClock();

/** A clock on which `stepMs` more have passed at each reading, up to `mostMs`. */
function jumpingClock(stepMs: number, mostMs = Infinity): Clock {
  let aheadMs = 0;
  const monotonic = () => {
    aheadMs = Math.min(aheadMs + stepMs, mostMs);
    return clock.monotonic() + aheadMs;
  };
  return { ...clock, monotonic };
}

async function verdictsOn(answer: { readonly delayMs: number; readonly body: object }): Promise<boolean[]> {
  await using server = await userNats('');
  await using store = await connect({ servers: server.url });
  store.subscribe('>', {
    callback(_, request) {
      if (request.reply)
        clock.after(answer.delayMs, () => store.isClosed() || request.respond(JSON.stringify(answer.body)));
    },
  });
  await store.flush();
  let aheadMs = 0;
  const probe = new StoreProbe({ ...clock, monotonic: () => clock.monotonic() + aheadMs });
  const verdicts: boolean[] = [];
  const target = { url: server.url, credentials: {} };
  while (verdicts.length < 4) {
    aheadMs += 10_000;
    verdicts.push(await probe.isDead(target));
  }
  return verdicts;
}

test('a store that answers after 3.5 s is not dead, and one that answers with errors is', async () => {
  expect(await verdictsOn({ delayMs: 3_500, body: {} })).toEqual([false, false, false, false]);
  expect(await verdictsOn({ delayMs: 0, body: { error: { code: 503 } } })).toEqual([
    false,
    false,
    false,
    true,
  ]);
}, 120_000);

test('a containerd that needs 30 s to start is not stopped', async () => {
  const directory = mkdtempSync('/tmp/troupe-spec-');
  try {
    const options = { directory: join(directory, 'containerd'), cniConfDir: directory };
    const containerd = await startContainerd({ ...options, clock: jumpingClock(10_000, 40_000) });
    expect(containerd.adopted).toBe(false);
    await containerd.stop();
  } finally {
    rmSync(directory, { recursive: true, force: true });
  }
}, 120_000);
