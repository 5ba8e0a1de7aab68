// Finds the loop devices that a spec has attached.
import { runProgram } from '../../messaging/system/programs.ts';

/** Lists the loop devices backed by files under a directory. Devices marked autoclear count as released. */
export async function loopDevicesUnder(root: string): Promise<string[]> {
  const { stdout } = await runProgram('losetup', [
    '--noheadings',
    '--raw',
    '--output',
    'AUTOCLEAR,BACK-FILE',
  ]);
  return stdout.split('\n').filter((line) => line.startsWith(`0 ${root}/`));
}
