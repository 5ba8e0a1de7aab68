// AppArmor profiles on real containers, under a kernel that has AppArmor.
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { securityOf } from '../../actors/node/agent/container/security.ts';
import type { NodeScope } from '../../actors/node/agent/scope.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { SecurityContext } from '../../schemas/pod/security.ts';
import { startRealRuntime } from '../support/real-runtime.ts';

test("a container runs under its own profile, or else under its pod's", async () => {
  const { runtime, directory, cgroupRoot, clock, remove } = await startRealRuntime({ diskBytes: 2 ** 27 });
  const namespaces = { network: 'node' } as const;
  const identity = { name: 'web', namespace: 'default', uid: 'web', attempt: 0, hostname: '' };
  const sandbox = { ...identity, logDirectory: directory, cgroupParent: `${cgroupRoot}/web`, namespaces };
  const shared = { appArmorProfile: { type: 'Localhost', localhostProfile: 'troupe-spec' } };
  try {
    await writeFile(
      join(directory, 'profile'),
      'profile troupe-spec flags=(attach_disconnected) { file, }\n',
    );
    expect(await runProgram('apparmor_parser', ['-K', join(directory, 'profile')])).toMatchObject({
      exitCode: 0,
    });
    await runtime.pullImage('busybox');
    const sandboxId = await runtime.runPodSandbox(sandbox);
    const profileOf = async (name: string, appArmorProfile?: SecurityContext['appArmorProfile']) => {
      const pod = { metadata: {}, spec: { securityContext: shared } } as Pod;
      const security = securityOf({} as NodeScope, pod, { name, securityContext: { appArmorProfile } }, {});
      const command = ['cat', '/proc/self/attr/current'];
      const config = {
        name,
        attempt: 0,
        image: 'busybox',
        command,
        logPath: `${name}.log`,
        namespaces,
        security,
      };
      const id = await runtime.createContainer(sandboxId, config, sandbox);
      await runtime.startContainer(id);
      while ((await runtime.containerStatus(id)).state !== 'exited') await clock.sleep(200);
      return readFile(join(directory, config.logPath), 'utf8');
    };
    expect(await profileOf('inherited')).toContain('troupe-spec (enforce)');
    expect(await profileOf('default', { type: 'RuntimeDefault' })).toContain(
      'cri-containerd.apparmor.d (enforce)',
    );
    expect(await profileOf('free', { type: 'Unconfined' })).toContain('unconfined');
    await expect(profileOf('missing', { type: 'Localhost', localhostProfile: 'none' })).rejects.toThrow(
      'profile not found',
    );
  } finally {
    await remove();
  }
}, 180_000);
