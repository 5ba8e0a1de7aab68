// Which mounts of a mount table can be reached by their paths.

import { computerState, diffComputerState } from '../../../../cli/demo/computer-state.ts';
import type { ComputerProbe } from '../../../../daemon/checks/check.ts';
import { parseMounts, visibleMounts } from '../../../../messaging/system/mount-table.ts';

/** Each row is `ID PARENT POINT`. */
function table(...rows: string[]): string {
  return rows.map((row) => `${row.replace(/ \//, ' 0:1 / /')} rw - tmpfs none rw\n`).join('');
}

test('parses propagation, type and source, and unescapes paths', () => {
  const mountinfo = [
    '36 35 98:0 /mnt /a\\040disk rw master:1 shared:2 - ext4 /dev/my\\040disk rw',
    '37 35 0:5 / /b rw master:1 - tmpfs  rw',
    '',
  ].join('\n');
  expect(parseMounts(mountinfo)).toEqual([
    {
      id: '36',
      parentId: '35',
      device: '98:0',
      point: '/a disk',
      isShared: true,
      type: 'ext4',
      source: '/dev/my disk',
    },
    { id: '37', parentId: '35', device: '0:5', point: '/b', isShared: false, type: 'tmpfs', source: '' },
  ]);
});

test.each([
  ['nested mounts are visible, outermost first', ['3 2 /a/b', '2 1 /a', '1 0 /'], '1 2 3'],
  ['only the top of a stack is visible', ['1 0 /', '2 1 /a', '3 2 /a', '4 3 /a'], '1 4'],
  ['a stacked mount hides those below the lower one', ['1 0 /', '2 1 /a', '3 2 /a/b', '4 2 /a'], '1 4'],
  ['a mount on a directory hides those below it', ['1 0 /', '2 1 /a/b', '3 2 /a/b/c', '4 1 /a'], '1 4'],
  ['a path can have a hidden and a visible mount', ['1 0 /', '2 1 /a/b', '3 1 /a', '4 3 /a/b'], '1 3 4'],
  ['a moved mount hides one that is listed after it', ['1 0 /', '2 1 /a', '3 1 /a/b'], '1 2'],
  ['a common prefix hides nothing', ['1 0 /', '2 1 /ab', '3 1 /a'], '1 2 3'],
  ['a mount on the root hides nothing', ['1 0 /', '2 1 /a', '3 1 /', '4 3 /a'], '1 2'],
  ['the root can be its own parent', ['1 1 /', '2 1 /a'], '1 2'],
  ['a chroot has no mount at its root', ['2 1 /proc', '3 1 /sys', '4 3 /sys'], '2 4'],
])('%s', (_title, rows, ids) => {
  expect(visibleMounts(table(...rows)).map(({ id }) => id)).toEqual(ids.split(' '));
});

test('the demo notices a mount that was left on top of another', async () => {
  const stateWith = (mountinfo: string) => {
    const probe = {
      read: async (path: string) => (path.endsWith('mountinfo') ? mountinfo : ''),
      run: async () => ({ stdout: '' }),
      list: async () => [],
    };
    return computerState(probe as unknown as ComputerProbe, '/demo');
  };
  const before = await stateWith(table('1 0 /', '2 1 /a'));
  const after = await stateWith(table('1 0 /', '2 1 /a', '3 2 /a'));
  expect(diffComputerState(before, after)).toEqual([
    { resourceType: 'mount', name: '/a (tmpfs) #2', change: 'left' },
  ]);
});
