// The only code that shuts down, freezes or fills a file system. The kernel applies these calls to whichever file
// system holds a path, which is the computer's own if a mount is missing. So the path is opened once, and the call is
// made only if that descriptor's device is a loop device of the given image. While the descriptor is open, the device
// cannot be detached or reused, whatever happens to the path.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, constants, fstatSync, openSync, statfsSync, statSync, writeFileSync } from 'node:fs';
import { constants as system } from 'node:os';
import { basename } from 'node:path';
import { text } from 'node:stream/consumers';
import { loopDevices } from '../../drivers/storage/real-images.ts';
import { systemPath } from '../../messaging/system/processes.ts';
import { TroupeError } from '../../schemas/errors.ts';

export interface Disk {
  readonly image: string;
  readonly mountPoint: string;
}

export type DiskAction = 'shut down' | 'freeze' | 'thaw' | 'fill' | 'free';

/** `repeatErrno` is the kernel's answer if the file system is already in that state. */
const IOCTLS = {
  /** EXT4_IOC_SHUTDOWN with EXT4_GOING_FLAGS_NOLOGFLUSH, which writes neither data nor the journal. */
  'shut down': { request: 0x8004587d, argument: 2, repeatErrno: 0 },
  /** FIFREEZE */
  freeze: { request: 0xc0045877, argument: 0, repeatErrno: system.errno.EBUSY },
  /** FITHAW */
  thaw: { request: 0xc0045878, argument: 0, repeatErrno: system.errno.EINVAL },
} as const;

/** Node.js has no ioctl(2). The descriptor is the script's standard input. */
const IOCTL_SCRIPT = `my ($request, $argument, $repeat) = @ARGV;
ioctl STDIN, $request, $argument = pack "L", $argument or $! == $repeat or die "$!\\n"`;

/** What ext4 reserves for itself on a disk of 1 GiB or more. */
const DEFAULT_RESERVED_BLOCKS = 4_096;

/** Idempotent. Errors: `SETUP` if the image is not what is mounted there, or if the action has no effect. */
export async function controlDisk({ image, mountPoint }: Disk, action: DiskAction): Promise<void> {
  let descriptor: number | undefined;
  try {
    descriptor = openSync(mountPoint, constants.O_RDONLY | constants.O_DIRECTORY);
    const device = await loopDeviceOf(image, fstatSync(descriptor).dev);
    if (device === undefined) throw new Error(`${image} is not mounted there`);
    if (action === 'fill' || action === 'free') {
      // Unlike a large file, a reservation also takes the blocks that are freed later. It applies to root too.
      const space = () => statfsSync(`/proc/self/fd/${descriptor}`);
      const blocks = action === 'fill' ? space().blocks : DEFAULT_RESERVED_BLOCKS;
      writeFileSync(`/sys/fs/ext4/${basename(device)}/reserved_clusters`, String(blocks));
      if (action === 'fill' && space().bavail > 0) throw new Error('it still has free space');
      return;
    }
    const { request, argument, repeatErrno } = IOCTLS[action];
    const perl = spawn('perl', ['-e', IOCTL_SCRIPT, ...[request, argument, repeatErrno].map(String)], {
      stdio: [descriptor, 'ignore', 'pipe'],
      env: { PATH: systemPath() },
    });
    const [errors, [code, signal]] = await Promise.all([text(perl.stderr!), once(perl, 'exit')]);
    if (code !== 0) throw new Error(errors.trim() || `perl ended with ${signal ?? code}`);
  } catch (cause) {
    const reason = (cause as Error).message;
    throw new TroupeError('SETUP', `cannot ${action} the disk at ${mountPoint}: ${reason}`, { cause });
  } finally {
    if (descriptor !== undefined) closeSync(descriptor);
  }
}

export async function isDiskMounted({ image, mountPoint }: Disk): Promise<boolean> {
  const found = statSync(mountPoint, { throwIfNoEntry: false });
  return found !== undefined && (await loopDeviceOf(image, found.dev)) !== undefined;
}

/** The image's loop device that has this device number. */
async function loopDeviceOf(image: string, deviceNumber: number): Promise<string | undefined> {
  const devices = await loopDevices(image);
  return devices.find((device) => statSync(device, { throwIfNoEntry: false })?.rdev === deviceNumber);
}
