// The only machine of a cluster loses power, and boots again.
import { MIRROR } from '../support/isolated-machine.ts';
import { kubectl } from '../support/kubectl.ts';
import { access, boot, createMachine, disk, removeMachine, up } from '../support/rebooting-machine.ts';
import { expectSameNode } from '../support/same-node.ts';
import { PACKAGE } from '../support/tested-package.ts';

jest.setTimeout(240_000);
afterEach(removeMachine);

test('after a power cut, the machine is the same node with the same pods', async () => {
  await createMachine();
  const booted = await boot();
  await booted.run(up());
  await expectSameNode(booted, 2, access());
});

test('so is the machine of an embedded cluster [long]', async () => {
  const start = () => `cat >service.mjs <<'END'
    import { symlinkSync } from 'node:fs';
    import { startCluster } from '${PACKAGE}/dist/lib/index.js';
    const cluster = await startCluster({ runtime: 'containerd', nats: 'embedded', directory: '${disk}/state',
      api: true, defaultStorageClass: true, registryMirrors: { _default: '${MIRROR}' } });
    symlinkSync(cluster.kubeconfigPath, 'kubeconfig');\nEND
    '${process.execPath}' service.mjs >service.log 2>&1 &
    until [ -e kubeconfig ]; do kill -0 $! || { cat service.log; exit 1; }; sleep 0.2; done`;
  const kube = (args: string) => `${kubectl} --kubeconfig kubeconfig --cache-dir cache ${args}`;
  await createMachine(start, kube);
  const booted = await boot();
  await booted.run(start());
  await expectSameNode(booted, 2, access(kube));
});
