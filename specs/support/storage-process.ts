// Runs the life cycle of one persistent volume in a child process that kills itself with SIGKILL after a given step. It
// provisions the volume, mounts it for a pod that writes a file, unmounts it and deletes it. Each step is logged to a
// file: checkpoint writes, requests to the PersistentVolume, and every external program. The CSI relay logs the calls
// to a driver.
import { appendFileSync, readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { AGENT_LIMITS } from '../../actors/node/agent/limits.ts';
import { Attachments } from '../../actors/node/agent/storage/attachments.ts';
import type { Files } from '../../actors/node/ports/computer.ts';
import type { NodeVolume } from '../../actors/node/ports/storage.ts';
import { openFiles } from '../../drivers/files/real.ts';
import { openStorage } from '../../drivers/storage/real.ts';
import { openVolumes } from '../../drivers/volumes/real.ts';
import { silentTrace, systemClock } from '../../messaging/system/index.ts';

const PROGRAMS = ['mkfs.ext4', 'fallocate', 'losetup', 'e2fsck', 'mount', 'umount'];
export const NAME = 'pvc-1';

/** Opens the agent's volume components on the real machine. `onStep` is called for each step that is not a program. */
export async function storageParts(root: string, onStep: (step: string) => void = () => {}) {
  const [clock, trace] = [systemClock(), silentTrace];
  const volumes = await openVolumes(join(root, 'volumes'));
  const [directory, registry] = [join(root, 'persistent'), join(root, 'registry')];
  const machine = await openStorage({ directory, registry, volumes, clock, trace });
  const files = await openFiles(join(root, 'files'));
  const after = async <Result>(step: string, work: Promise<Result>): Promise<Result> => {
    const result = await work;
    onStep(step);
    return result;
  };
  const loggingFiles: Files = Object.assign(Object.create(files), {
    write: (path: string, content: Uint8Array) => after('write', files.write(path, content)),
    remove: (path: string) => after('remove', files.remove(path)),
  });
  const storage = new Attachments({
    node: 'n1',
    clock,
    trace,
    limits: AGENT_LIMITS,
    signal: new AbortController().signal,
    driver: machine,
    files: loggingFiles,
    client: {
      sendEvent: (_id, event) => after((event as { type: string }).type, Promise.resolve({ granted: true })),
    },
  });
  await storage.open();
  return { storage, machine, volumes, files };
}

export async function provisionTestVolume(
  { machine }: Awaited<ReturnType<typeof storageParts>>,
  provisioner: string,
): Promise<NodeVolume> {
  const accessModes = ['ReadWriteOnce'];
  const request = { name: NAME, provisioner, parameters: {}, sizeBytes: 2 ** 20, accessModes };
  const answer = await machine.provision({ ...request, volumeMode: 'Filesystem' });
  const source = answer.done ? answer.source : {};
  return { name: NAME, source, isBlock: false, mountOptions: [], accessModes };
}

export const attachment = (uid: string, volume: NodeVolume) => ({
  pod: { uid, namespace: 'default', name: uid },
  volume,
  path: `claims/${uid}/data`,
  use: { isReadOnly: false },
});

/** Writes a wrapper that logs each run of the program, and kills the calling process at step `last`. */
async function wrapProgram(folder: string, program: string, steps: string, last: number): Promise<void> {
  const lines = [
    '#!/bin/sh',
    `PATH=${process.env.PATH}`,
    `${program} "$@"`,
    'code=$?',
    `echo ${program} >> ${steps}`,
    `[ $(wc -l < ${steps}) -ne ${last} ] || kill -9 $PPID`,
    'exit $code',
  ];
  await writeFile(join(folder, program), lines.join('\n'), { mode: 0o755 });
}

async function main(root: string, last: number, provisioner: string): Promise<void> {
  const steps = join(root, 'steps');
  const programs = join(root, 'programs');
  const onStep = (step: string) => {
    appendFileSync(steps, `${step}\n`);
    if (readFileSync(steps, 'utf8').split('\n').length - 1 === last) process.kill(process.pid, 'SIGKILL');
  };
  const parts = await storageParts(root, onStep);
  await mkdir(programs, { recursive: true });
  for (const program of PROGRAMS) await wrapProgram(programs, program, steps, last);
  process.env.PATH = `${programs}:${process.env.PATH}`;
  const volume = await provisionTestVolume(parts, provisioner);
  await parts.storage.attach(attachment('first', volume));
  await writeFile(join(parts.volumes.absolute('claims/first/data'), 'file'), 'kept');
  onStep('written');
  await parts.storage.release('first');
  await parts.machine.unprovision({ name: NAME, provisioner, source: volume.source });
  process.exit(0);
}

const [mode, root, last, provisioner] = process.argv.slice(2);
if (mode === 'run') void main(root!, Number(last), provisioner!);
