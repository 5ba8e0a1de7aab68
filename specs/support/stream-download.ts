// A process that sends itself 256 MiB through a stream, and prints the bytes received and its collections.
import { GCProfiler } from 'node:v8';
import { collectStreamBuffers } from '../../daemon/heap.ts';
import { createMemoryBus, seededRandom } from '../../messaging/memory/index.ts';
import { acceptStream, openStream } from '../../messaging/stream/index.ts';
import { systemClock } from '../../messaging/system/clock.ts';

async function download(): Promise<void> {
  collectStreamBuffers();
  const clock = systemClock();
  const bus = createMemoryBus({ clock, random: seededRandom('download') });
  const settings = { bus, clock, peer: 'the peer', incoming: ['data'], outgoing: ['data'] };
  bus.subscribe('download', async (message) => {
    const source = acceptStream(message, settings)!;
    source.accept();
    for (let chunk = 0; chunk < 2_048; chunk += 1) await source.write('data', Buffer.alloc(128 * 1024));
    await source.end();
  });
  const stream = await openStream({ ...settings, subject: 'download', data: new Uint8Array(0) });
  const profiler = new GCProfiler();
  profiler.start();
  let bytes = 0;
  for await (const chunk of stream.read('data')) bytes += chunk.length;
  const types = profiler.stop().statistics.map(({ gcType }) => gcType);
  const count = (type: string) => types.filter((one) => one === type).length;
  console.log(JSON.stringify({ bytes, young: count('Scavenge'), full: count('MarkSweepCompact') }));
}

void download();
