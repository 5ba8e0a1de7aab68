// Reads from the machines whether a leased fault has an effect.
import { readFaults } from '../faults.ts';
import { diskFaultsOf } from '../node-disk.ts';
import { type LabPlan, labPaths } from '../plan.ts';
import { freezerOf } from '../pod-pause.ts';
import { powerOf } from '../power.ts';
import { pausedProcesses } from '../processes.ts';
import type { MachineFault } from './leases.ts';

/** For a fault that has been applied. A power cut is judged before it, and a fault of packets by its counters. */
export function isHitting(plan: LabPlan, fault: MachineFault): boolean {
  switch (fault.type) {
    case 'off':
    case 'cut':
    case 'traffic':
      return false;
    case 'cordon':
    case 'disk-full':
    case 'disk-stall':
      return true;
    case 'pod-pause':
      return freezerOf(plan, fault).holdsProcesses;
    default:
      return powerOf(labPaths(plan.directory).machine(fault.machine)) !== 'off';
  }
}

/** True if something else, such as `lab heal`, has ended a fault of the lease with this name. */
export function hasEnded(plan: LabPlan, fault: MachineFault, lease: string): boolean {
  const stored = () => readFaults(plan).leased?.filter((one) => one.lease === lease) ?? [];
  if (fault.type === 'traffic') return stored().length === 0;
  const directory = labPaths(plan.directory).machine(fault.machine);
  switch (fault.type) {
    case 'cordon':
    case 'throttle':
      return false;
    case 'off':
      return powerOf(directory) !== 'off';
    case 'pause':
      return powerOf(directory) === 'on';
    case 'freeze':
    case 'crash':
      return powerOf(directory) === 'on' && !pausedProcesses(directory).includes(fault.process);
    case 'disk-full':
      return !diskFaultsOf(directory).isFull;
    case 'disk-stall':
      return !diskFaultsOf(directory).isStalled;
    default:
      return !stored().some((one) => 'machine' in one && one.machine === fault.machine);
  }
}
