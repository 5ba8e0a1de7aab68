// New flags for a cluster in its systemd unit. A script stands in for systemctl, in a mount namespace of its own, and
// runs the unit's commands. specs/machine/systemd.spec.ts has the real systemd.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { loadContext } from '../../daemon/context.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses, serverProcesses } from '../../daemon/supervision/roles.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { leftovers, troupe, until } from '../support/real-cluster.ts';
import { connectUser } from '../support/user-streams.ts';

const root = mkdtempSync('/tmp/troupe-unit-');
const { directory, context, nats } = statePaths(`${root}/state`);
const SYSTEMCTL = `#!/bin/sh
echo "$1" >>${root}/calls
line() { sed -n "s/^$1=//p" /etc/systemd/system/troupe.service; }
case $1 in
  start) eval "$(line ExecStartPre)"; eval "setsid $(line ExecStart) >/dev/null 2>>${directory}/up.log &"; echo $! >${root}/pid;;
  stop | disable) eval "$(line ExecStopPost)";;
  show) cat ${root}/pid;;
esac`;
const NAMESPACE = `mount -t tmpfs none /run; mkdir -p /run/systemd/system /etc/systemd/system
  mount --bind ${root}/units /etc/systemd/system; echo; exec cat`;

test('the supervisor of the unit gets new flags, which the next start of the unit keeps', async () => {
  for (const folder of ['bin', 'units/multi-user.target.wants'])
    mkdirSync(`${root}/${folder}`, { recursive: true });
  writeFileSync(`${root}/bin/systemctl`, SYSTEMCTL, { mode: 0o755 });
  const holder = spawn('unshare', ['--mount', 'sh', '-ec', NAMESPACE]);
  await once(holder.stdout, 'data');
  const inside = ['--mount', `--target=${holder.pid}`];
  const run = async (line: string, code = 0) => {
    const env = { PATH: `${root}/bin:${process.env.PATH}` };
    const result = await troupe([...line.split(' '), '--directory', directory], undefined, env, [
      'nsenter',
      ...inside,
    ]);
    expect(result).toMatchObject({ code });
    return result.stderr;
  };
  const maxPods = async () => {
    const { stdout } = await troupe(['--context-file', context, 'get', 'node', 'n1', '-o', 'json']);
    return stdout && JSON.parse(stdout).status.capacity.pods;
  };
  const pidOf = (wanted: string) => roleProcesses(directory).find(({ role }) => role === wanted)?.pid;
  try {
    await run('up --detach --node n1');
    {
      await using user = await connectUser(nats, (await loadContext(context))!.server, 'Application');
      await user.api('STREAM.CREATE.CACHE', { name: 'CACHE', storage: 'memory' });
      await user.request('CACHE', 'kept');
    }
    const server = serverProcesses(nats);
    expect(await run('up --systemd', 1)).toMatch(/"CACHE"\n.*pass --yes/);
    expect(serverProcesses(nats)).toEqual(server);
    expect(await run('up --systemd --yes')).toContain('restarting all processes');
    const supervisor = pidOf('up');
    writeFileSync(`${root}/calls`, '');
    expect(await run(`up --detach --max-pods 33 --volume-directory ${root}/volumes`)).toContain(
      'restarting the agent',
    );
    expect([pidOf('up'), await maxPods()]).toEqual([supervisor, '33']);
    expect(readFileSync(`${root}/calls`, 'utf8')).toBe('daemon-reload\n');
    expect(readFileSync(`${root}/units/troupe.service`, 'utf8')).toContain(
      `\nRequiresMountsFor="${directory}" "${root}/volumes"\n`,
    );
    for (const pid of [...roleProcesses(directory).map(({ pid }) => pid), ...serverProcesses(nats)])
      process.kill(pid, 'SIGKILL');
    await runProgram('nsenter', [...inside, `${root}/bin/systemctl`, 'start']);
    await until('the agent runs again', () => pidOf('node'));
    expect(await run('up --detach')).toMatch(/using remembered flags: .*--max-pods/);
    expect(await maxPods()).toBe('33');
  } finally {
    await run('down --yes --volumes').finally(() => holder.stdin.end());
    expect(await leftovers(directory)).toEqual([]);
    rmSync(root, { recursive: true });
  }
}, 240_000);
