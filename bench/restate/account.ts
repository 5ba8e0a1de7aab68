// Where the time of an operation goes, which shows whether a side waits for its thread, its store or a core.
import { rounded } from '../figures.ts';
import { cpuSeconds, mainThreadSeconds } from '../process-usage.ts';
import type { Side } from './side.ts';

export class Account {
  private readonly pids: Side['pids'];
  private readonly seconds = { elapsed: 0, running: 0, runnable: 0, servers: 0, rest: 0, caller: 0 };
  private operations = 0;

  constructor({ pids }: Side) {
    this.pids = pids;
  }

  start(): void {
    this.addReadings(-1);
  }

  stop(operations: number): void {
    this.addReadings(1);
    this.operations += operations;
  }

  /** The servers' CPU time after a round, which the rate leaves out. */
  addRest(seconds: number): void {
    this.seconds.rest += seconds;
  }

  toString(): string {
    const { elapsed, running, runnable, servers, rest, caller } = this.seconds;
    const each = (seconds: number): string => rounded((seconds * 1e6) / this.operations);
    const share = (seconds: number): string => `${Math.round((seconds * 100) / elapsed)}%`;
    return [
      `µs of CPU time for each: caller ${each(caller)}, thread ${each(running)},`,
      `servers ${each(servers)} and ${each(rest)} afterwards;`,
      `the thread runs ${share(running)}, waits for a core ${share(runnable)}`,
      `and is idle ${share(elapsed - running - runnable)}`,
    ].join(' ');
  }

  private addReadings(sign: 1 | -1): void {
    const { running, runnable } = mainThreadSeconds(this.pids.code);
    this.seconds.elapsed += (sign * performance.now()) / 1_000;
    this.seconds.running += sign * running;
    this.seconds.runnable += sign * runnable;
    this.seconds.caller += sign * cpuSeconds(process.pid);
    for (const pid of this.pids.servers) this.seconds.servers += sign * cpuSeconds(pid);
  }
}
