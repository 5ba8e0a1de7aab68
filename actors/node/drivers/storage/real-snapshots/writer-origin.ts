// What tells a copy of a writer's computer, or of its directory, from the original.
import { readFileSync, statSync } from 'node:fs';
import { hostname } from 'node:os';
import { sha256 } from '../../../../../messaging/system/digest.ts';
import { orElse } from '../../../../../schemas/errors.ts';
import type { WriterOrigin } from '../../../ports/writer-memory.ts';

const MACHINE_ID = '/etc/machine-id';
/** A board has a serial number, and a hypervisor gives a clone its own UUID. Only root can read the UUID. */
const HARDWARE_IDS = ['/sys/firmware/devicetree/base/serial-number', '/sys/class/dmi/id/product_uuid'];

const readText = (path: string): string => orElse('', () => readFileSync(path, 'utf8').trim());

/** No copy of files keeps this time. Undefined on a file system that does not record it. */
const bornAt = (directory: string): number | undefined =>
  orElse(0, () => statSync(directory).birthtimeMs) || undefined;

export const readBootId = (): string => readText('/proc/sys/kernel/random/boot_id');

/** `directory` holds the writer's memory. */
export function originOf(directory: string): WriterOrigin {
  const machineId = readText(MACHINE_ID);
  const hardwareId = HARDWARE_IDS.map(readText).find(Boolean);
  return {
    // The host name of a container, which has no machine ID, can change at each start.
    computer: machineId && sha256(`${machineId} ${hostname()}`),
    hardware: hardwareId && sha256(hardwareId.toLowerCase()),
    directoryBornAt: bornAt(directory),
    // Containers share a boot, and can have different directories at one path.
    location: machineId ? sha256(`${readBootId()} ${directory}`) : undefined,
  };
}

/** When `directory` was created or the computer got its machine ID, whichever is later. */
export function originTime(directory: string): number {
  const identifiedAt = readText(MACHINE_ID) ? statSync(MACHINE_ID).mtimeMs : 0;
  return Math.max(bornAt(directory) ?? 0, identifiedAt);
}

export function predatesOrigin(directory: string, times: readonly number[]): boolean {
  const since = originTime(directory);
  return times.some((time) => time < since);
}
