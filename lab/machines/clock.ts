// Skews the clock of a lab machine. Linux has no per-namespace wall clock, so the machine's Node.js programs preload a
// script that polls an offset file and adds the offset to `Date`. Monotonic time is unchanged, as when a real clock is
// set. Go programs (nats-server and containerd) read the system clock directly and are not affected.
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';

/** How often programs reread the offset. */
const OFFSET_POLL_MS = 200;

const PRELOAD = `// Adds the offset in the offset-ms file to the wall clock. Written by troupe lab.
'use strict';
const { readFileSync } = require('node:fs');
const path = require('node:path').join(__dirname, 'offset-ms');
const RealDate = Date;
let offsetMs = 0;
function readOffset() {
  try {
    offsetMs = Number(readFileSync(path, 'utf8')) || 0;
  } catch {
    offsetMs = 0;
  }
}
readOffset();
setInterval(readOffset, ${OFFSET_POLL_MS}).unref();
const now = () => RealDate.now() + offsetMs;
globalThis.Date = new Proxy(RealDate, {
  apply: () => new RealDate(now()).toString(),
  construct: (target, args, newTarget) => Reflect.construct(target, args.length === 0 ? [now()] : args, newTarget),
  get: (target, name) => (name === 'now' ? now : Reflect.get(target, name)),
});
`;

const folderOf = (machineDirectory: string) => join(machineDirectory, 'clock');

/** Writes the preload script, and returns the Node.js flags that load it. */
export function installClock(machineDirectory: string): string[] {
  const folder = folderOf(machineDirectory);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  writeDurablySync(join(folder, 'preload.cjs'), PRELOAD);
  return ['--require', join(folder, 'preload.cjs')];
}

/** Sets the machine's clock ahead by `offsetMs`, or behind if it is negative. */
export function setClock(machineDirectory: string, offsetMs: number): void {
  const folder = folderOf(machineDirectory);
  mkdirSync(folder, { recursive: true, mode: 0o700 });
  writeDurablySync(join(folder, 'offset-ms'), `${offsetMs}\n`);
}
