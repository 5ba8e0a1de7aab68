// The system adapters of the Clock, Random and Trace ports.
export { type SystemClockOptions, systemClock } from './clock.ts';
export { packageFile } from './package-files.ts';
export { systemRandom } from './random.ts';
export { settled } from './settled.ts';
export { type JsonTraceOptions, jsonTrace, type LineSink, silentTrace } from './trace.ts';
