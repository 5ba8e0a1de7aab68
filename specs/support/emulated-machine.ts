// An emulated machine with systemd and cgroup v2. The spec runs outside, where it is much faster, and reaches the
// machine through a serial port and forwarded ports.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, readFile, realpath, rm } from 'node:fs/promises';
import { connect } from 'node:net';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { freePort } from '../../messaging/nats-server/process.ts';
import { MAIN, startMirror, until } from './real-cluster.ts';

/** Only catches hangs: emulation on a busy machine can be a hundred times slower than real time. */
export const EMULATED_MS = 60 * 60_000;
export const GUEST_ADDRESS = '10.0.2.15';
export const GUEST_MIRROR = 'http://10.0.2.100:5000';
export const API_PORT = 6443;
/** The name of a process of this Node.js, which differs between versions. */
export const NODE_PROCESS = readFileSync('/proc/self/comm', 'utf8').trim();

export interface EmulatedMachine {
  /** Is `/run/shared` in a machine of the default system. */
  readonly directory: string;
  /** The port on loopback for the machine's {@link API_PORT}. */
  readonly apiPort: number;
  /** Runs a shell script, in which `troupe` is the compiled command. Resolves to its trimmed output, or throws. */
  run(script: string): Promise<string>;
  boot(): Promise<void>;
  /** Shuts down through systemd. Resolves to the console's output. */
  powerOff(): Promise<string>;
  cutPower(): Promise<void>;
  remove(): Promise<void>;
}

export interface EmulatedSystem {
  /** The script that runs qemu. */
  readonly program: string;
  beforeBoot?(directory: string): Promise<void>;
  afterBoot?(machine: EmulatedMachine): Promise<unknown>;
}

/** The files of this computer, with containerd 2 and a disk that drops unsynced writes. */
const THIS_SYSTEM: EmulatedSystem = {
  program: 'setup/emulator/systemd-machine.mjs',
  afterBoot: async (machine) => machine.run(await installScript()),
};

export async function startEmulatedMachine(system = THIS_SYSTEM): Promise<EmulatedMachine> {
  const directory = await mkdtemp('/tmp/troupe-emulated-');
  const mirror = await startMirror();
  const apiPort = await freePort('127.0.0.1');
  const network = [
    `hostfwd=tcp:127.0.0.1:${apiPort}-${GUEST_ADDRESS}:${API_PORT}`,
    `guestfwd=tcp:${new URL(GUEST_MIRROR).host}-cmd:busybox nc 127.0.0.1 ${new URL(mirror.url).port}`,
  ];
  let power: Power | undefined;
  const run = (script: string) => runScript(path.join(directory, 'scripts.sock'), script);
  const machine: EmulatedMachine = {
    directory,
    apiPort,
    run,
    async boot() {
      const hasBooted = async () => (await consoleOf(directory)).includes('serving scripts');
      await rm(path.join(directory, 'console'), { force: true });
      power = powerOn(system.program, directory, network.join(','));
      await until(
        'the machine boots',
        async () => (await hasBooted()) || !power!.isOn() || undefined,
        EMULATED_MS,
      );
      if (!power.isOn()) throw new Error(`the machine did not boot:\n${await consoleOf(directory)}`);
    },
    async powerOff() {
      await run('(sleep 1; systemctl poweroff) > /dev/null 2>&1 &');
      await power!.off;
      return consoleOf(directory);
    },
    cutPower: async () => power?.cut(),
    async remove() {
      await power?.cut();
      await mirror.stop();
      await rm(directory, { recursive: true, force: true });
    },
  };
  try {
    await system.beforeBoot?.(directory);
    await machine.boot();
    await system.afterBoot?.(machine);
  } catch (error) {
    await machine.remove();
    throw error;
  }
  return machine;
}

async function installScript(): Promise<string> {
  const containerd = await realpath(process.env.CONTAINERD_2 || 'node_modules/.cache/containerd');
  const nats = await realpath(process.env.NATS_SERVER || 'node_modules/.cache/nats-server');
  return `cd /usr/local/bin; ln -sf '${containerd}'* "$(dirname '${containerd}')/ctr" .; ln -sf '${nats}' nats-server; rm -f troupe
    printf '#!/bin/sh\\nexec "%s" "%s" "$@"\\n' '${process.execPath}' '${MAIN}' > troupe; chmod +x troupe; sync`;
}

interface Power {
  readonly off: Promise<unknown>;
  isOn(): boolean;
  cut(): Promise<void>;
}

function powerOn(program: string, directory: string, network: string): Power {
  const argv = [process.execPath, program, directory, network];
  const child = spawn('setpriv', ['--pdeathsig', 'KILL', ...argv], {
    detached: true,
    stdio: ['ignore', 'ignore', 'pipe'],
  });
  child.stderr.pipe(process.stderr);
  // The pipe closes when qemu and the disk have exited too.
  const off = once(child, 'close');
  const isOn = () => child.exitCode === null && child.signalCode === null;
  return {
    off,
    isOn,
    async cut() {
      if (isOn()) process.kill(-child.pid!, 'SIGKILL');
      await off;
    },
  };
}

function consoleOf(directory: string): Promise<string> {
  return readFile(path.join(directory, 'console'), 'utf8').catch(() => '');
}

async function runScript(socketPath: string, script: string): Promise<string> {
  const socket = connect(socketPath);
  try {
    socket.write(`${Buffer.from(script).toString('base64')}\n`);
    for await (const line of createInterface({ input: socket })) {
      const [code, encoded = ''] = line.split(' ');
      const output = Buffer.from(encoded, 'base64').toString().trim();
      if (code !== '0') throw new Error(`${script}\nexited with ${code}:\n${output}`);
      return output;
    }
    throw new Error(`the machine powered off during: ${script}`);
  } finally {
    socket.destroy();
  }
}
