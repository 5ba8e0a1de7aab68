// Makes a node's bridge as soon as its range is known, rather than with its first pod: its route then tells
// other clusters on this machine that the range is taken. The bridge plugin finds it made. What takes it away
// is cni.ts.
import { TroupeError } from '../../../../schemas/errors.ts';
import { runProgram } from '../runtime/programs.ts';
import { gatewayOf } from './gateway.ts';
import type { Run } from './real-routes.ts';

/** Safe to repeat, also while the plugin makes it for a pod that is started again. Errors: `SETUP`. */
export async function makeBridge(
  { bridge, podCIDR }: { bridge: string; podCIDR: string },
  run: Run = runProgram,
): Promise<void> {
  const ip = async (...args: string[]) => {
    const { exitCode, stdout, stderr } = await run('ip', args);
    if (exitCode !== 0) throw new TroupeError('SETUP', `ip ${args.join(' ')}: ${stderr.trim()}`);
    return stdout;
  };
  const isThere = async () => (await run('ip', ['link', 'show', 'dev', bridge])).exitCode === 0;
  if (!(await isThere())) {
    await ip('link', 'add', 'name', bridge, 'type', 'bridge').catch(async (error: unknown) => {
      if (!(await isThere())) throw error;
    });
  }
  const gateway = gatewayOf(podCIDR);
  await ip('address', 'replace', gateway, 'dev', bridge);
  // A range that the node had before is another's by now, and no pod of that one would be reached.
  for (const former of addressesIn(await ip('-j', '-4', 'address', 'show', 'dev', bridge))) {
    if (former !== gateway) await ip('address', 'delete', former, 'dev', bridge);
  }
  // One that was not set changes with the pods that come and go, and the others would go on asking at the old one.
  const [link] = JSON.parse(await ip('-j', 'link', 'show', 'dev', bridge)) as { address: string }[];
  await ip('link', 'set', 'dev', bridge, ...(link ? ['address', link.address] : []), 'up');
}

function addressesIn(listing: string): string[] {
  const links = JSON.parse(listing) as { addr_info?: { local: string; prefixlen: number }[] }[];
  return links.flatMap(({ addr_info = [] }) =>
    addr_info.map(({ local, prefixlen }) => `${local}/${prefixlen}`),
  );
}
