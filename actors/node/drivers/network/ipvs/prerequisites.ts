// Checks the prerequisites for proxying Services with IPVS.
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { Run } from '../real-routes.ts';

export interface IpvsProblem {
  readonly found: string;
  readonly cure: string;
}

const LISTING = '/proc/net/ip_vs';

const NO_KERNEL: IpvsProblem = {
  found: 'the kernel has no ip_vs',
  cure: 'boot one with CONFIG_IP_VS, or use --proxy-mode nftables',
};
const NO_PROGRAM: IpvsProblem = { found: 'ipvsadm is not installed', cure: 'apt-get install ipvsadm' };

/** Returns the missing prerequisite, or undefined if there is none. Loads the ip_vs module if ipvsadm is installed. */
export async function checkIpvsPrerequisites(run: Run): Promise<IpvsProblem | undefined> {
  const isLoaded = async () => (await run('cat', [LISTING])).exitCode === 0;
  const hasProgram = (await run('ipvsadm', ['--version'])).exitCode !== 127;
  if (!(await isLoaded())) {
    const dryRun = hasProgram ? [] : ['--dry-run'];
    const { exitCode } = await run('modprobe', ['--quiet', ...dryRun, 'ip_vs']);
    if (exitCode !== 0 || (hasProgram && !(await isLoaded()))) return NO_KERNEL;
  }
  return hasProgram ? undefined : NO_PROGRAM;
}

export function ipvsProblemError({ found, cure }: IpvsProblem): TroupeError {
  return new TroupeError('SETUP', `Cannot proxy Services with ip_vs: ${found}. Fix: ${cure}`);
}
