// Feeds two device twins from a stream, in memory and in virtual time.
import { serve } from 'troupe/actors';
import { Device } from './device.ts';

const streams = { TELEMETRY: ['devices.>'], ALERTS: ['alerts.>'] };
const app = await serve({ kinds: [Device], streams, time: 'virtual' });

async function show(id: string): Promise<void> {
  const { phase, context } = (await app.actor(Device, id).get()).status;
  console.log(`${id} is ${phase} at ${context.celsius} °C after ${context.readings} readings`);
}

await app.streams.publish('devices.pump.temperature', { celsius: 40 });
await app.streams.publish('devices.pump.temperature', 'not JSON'); // becomes a dead letter
await app.streams.publish('devices.pump.temperature', { celsius: 41 });
await app.streams.publish('devices.oven.temperature', { celsius: 70 });
await app.streams.publish('devices.oven.temperature', { celsius: 95 });
await app.streams.drained();
await show('pump');
await show('oven');

await app.advance('1m');
await show('pump');
await app.close();
