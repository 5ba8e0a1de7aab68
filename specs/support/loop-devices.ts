// Finds the loop devices that a spec has attached.
import { runProgram } from '../../actors/node/drivers/runtime/programs.ts';

/** Loop devices of images below a directory. One that the kernel frees with its last user is free. */
export async function loopsBelow(root: string): Promise<string[]> {
  const { stdout } = await runProgram('losetup', [
    '--noheadings',
    '--raw',
    '--output',
    'AUTOCLEAR,BACK-FILE',
  ]);
  return stdout.split('\n').filter((line) => line.startsWith(`0 ${root}/`));
}
