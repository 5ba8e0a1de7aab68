// Checks the prerequisites for proxying Services with IPVS.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Run } from '../real-routes.ts';

export interface IpvsProblem {
  readonly reason: string;
  readonly fix: string;
}

const LISTING = '/proc/net/ip_vs';

const NO_KERNEL: IpvsProblem = {
  reason: 'the kernel has no ip_vs',
  fix: 'boot one with CONFIG_IP_VS, or use --proxy-mode nftables',
};
const NO_PROGRAM: IpvsProblem = { reason: 'ipvsadm is not installed', fix: 'apt-get install ipvsadm' };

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

export function ipvsProblemError({ reason: found, fix: cure }: IpvsProblem): TroupeError {
  return new TroupeError('SETUP', `Cannot proxy Services with ip_vs: ${found}. Fix: ${cure}`);
}
