// The simulated adapters of the ports: in memory, deterministic, and with fault injection.
export * from './faults.ts';
export { ManualClock, TIMERS } from './manual-clock.ts';
export {
  createMemoryBus,
  type MemoryNetwork,
  type MemoryNetworkOptions,
  memoryNetwork,
} from './network.ts';
export { seededRandom } from './seeded-random.ts';
export { START_MS, sleepOn, type TimerClass, TimerQueue } from './timer-queue.ts';
