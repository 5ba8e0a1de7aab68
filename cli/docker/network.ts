// The network of a cluster's container. On the engine's default network, every other container would reach all node
// ports and host ports.
import { TroupeError } from '../../schemas/errors.ts';
import type { Engine } from './engine.ts';

const MTU_OPTION = 'com.docker.network.driver.mtu';

/** Errors: `SETUP`. */
export async function createNetwork(engine: Engine, name: string, label: string): Promise<void> {
  const create = (...options: string[]) =>
    engine.call(['network', 'create', `--label=${label}`, ...options, name]);
  if (engine.program === 'docker') {
    await create(...(await mtuOptions(engine)));
    return;
  }
  // Podman routes between its networks by default. Its DNS server is a separate package.
  await create('--disable-dns', '--opt=isolate=strict').catch((cause: Error) => {
    const remedy =
      'If this Podman lacks isolate=strict, upgrade it. ' +
      "--docker-arg=--network=podman works too, but lets other containers reach the node's ports.";
    throw new TroupeError('SETUP', `${cause.message}\n${remedy}`, { cause });
  });
}

/** The daemon's setting `mtu`, which a VPN can need, applies only to its default network. */
async function mtuOptions(engine: Engine): Promise<string[]> {
  const inspect = ['network', 'inspect', `--format={{index .Options "${MTU_OPTION}"}}`, 'bridge'];
  const mtu = /^\d+$/m.exec(await engine.call(inspect).catch(() => ''))?.[0];
  return mtu ? [`--opt=${MTU_OPTION}=${mtu}`] : [];
}
