// Gives this process the identifiers of a machine that a spec can reboot and clone. End it with `restoreAllMocks`.
import { randomUUID } from 'node:crypto';
import fs from 'node:fs';
import os from 'node:os';

const MACHINE_ID = '/etc/machine-id';
const BOOT_ID = '/proc/sys/kernel/random/boot_id';
const UUID = '/sys/class/dmi/id/product_uuid';
const SERIAL = '/sys/firmware/devicetree/base/serial-number';

const { readFileSync, statSync } = fs;

export function fakeMachine(directory: string) {
  const texts: Record<string, string> = {
    [MACHINE_ID]: 'one',
    [BOOT_ID]: 'one',
    [UUID]: 'abc',
    [SERIAL]: '',
  };
  const times: Record<string, object> = { [MACHINE_ID]: { mtimeMs: 1 }, [directory]: { birthtimeMs: 2 } };
  jest
    .spyOn(fs, 'readFileSync')
    .mockImplementation((path: any, options) => texts[path] ?? readFileSync(path, options));
  jest
    .spyOn(fs, 'statSync')
    .mockImplementation((path: any, options): any =>
      times[path] ? Object.assign(statSync(directory), times[path]) : statSync(path, options),
    );
  const reboot = () => {
    texts[BOOT_ID] = randomUUID();
  };
  const replaceDirectory = () => {
    times[directory] = { birthtimeMs: Date.now() + 1_000 };
  };
  return {
    texts,
    reboot,
    replaceDirectory,
    copyDirectory() {
      reboot();
      replaceDirectory();
    },
    newMachineId() {
      texts[MACHINE_ID] = 'two';
      times[MACHINE_ID] = { mtimeMs: Date.now() + 1_000 };
    },
  };
}

/** Call on a copy of a writer's memory. As after a copy of the disk's blocks, the age of its directory then shows nothing. */
export function disguiseCopy(file: string): void {
  if (!fs.existsSync(file)) return;
  const { directoryBornAt: _, ...memory } = JSON.parse(fs.readFileSync(file, 'utf8'));
  fs.writeFileSync(file, JSON.stringify(memory));
}

type Change = (machine: ReturnType<typeof fakeMachine>) => unknown;

const change = (title: string, isCopy: boolean, change: Change) => ({ title, isCopy, change });

export const CHANGES_OF_MACHINE = [
  change('a reboot', false, ({ reboot }) => reboot()),
  change('a move to a new disk', false, ({ replaceDirectory }) => replaceDirectory()),
  change('a start without the right to read the UUID', false, ({ texts }) => (texts[UUID] = '')),
  change('a kernel that prints the UUID in capitals', false, ({ texts }) => (texts[UUID] = 'ABC')),
  change('a clone with a new machine ID', true, ({ newMachineId }) => newMachineId()),
  change('a clone with a new host name', true, () => jest.spyOn(os, 'hostname').mockReturnValue('clone')),
  change('a clone with only a new UUID', true, ({ texts }) => (texts[UUID] = 'def')),
  change('a copy of the card for a board', true, ({ texts }) => (texts[SERIAL] = '1')),
  change('a copy of the files with all identifiers', true, ({ copyDirectory }) => copyDirectory()),
];
