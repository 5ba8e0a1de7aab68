// The one table of the computer's checks. `doctor` prints every row. `up`, `join`, the demo and `startCluster` run the
// rows that have `atStart`. A row tries something, and a failure names its consequence and a remedy. Where these depend
// on what the trial finds, the trial states them.

import type { ClusterNetworks } from '../../actors/resources/index.ts';
import { proxyOf } from '../../drivers/computer/node-defaults.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import { cgroupCheck } from './cgroup-checks.ts';
import { type Check, type ComputerProbe, ok, type Verdict } from './check.ts';
import { additionChecks, credentialChecks } from './containerd-setting-checks.ts';
import { diskCheck, evictionProblem, overlayCheck } from './disk-checks.ts';
import { defaultsOf, firewallChecks, ownChainOf } from './firewall-checks.ts';
import { bridgeFilterCheck, forwardingCheck, ipvsCheck } from './kernel-checks.ts';
import { nftablesChecks } from './nftables-checks.ts';
import { installedPackagesCheck, packageChecks, requiredPackageChecks } from './package-checks.ts';
import { nodeCheck, privilegeCheck } from './process-checks.ts';
import { routeChecks } from './route-checks.ts';
import {
  existingRuntimeCheck,
  hungRuntimeChecks,
  namespaceProblem,
  privateRuntimeCheck,
} from './runtime-checks.ts';

export interface NodeSetup extends Partial<ClusterPlan> {
  /** The networks that the cluster reports. Default: those that the node stored, or else those of `services`. */
  readonly networks?: ClusterNetworks;
}

/** The computer, and the node that runs or would run on it. */
export interface CheckInput {
  readonly probe: ComputerProbe;
  readonly clock: Clock;
  readonly uid: number | undefined;
  /** The state directory, which need not exist. */
  readonly directory: string;
  readonly setup: NodeSetup;
}

export interface TrialInput extends CheckInput {
  readonly networks: ClusterNetworks;
  /** True if the node has run before. */
  readonly hasPodCidr: boolean;
}

export interface CheckRow {
  /**
   * - `computer`: `doctor` always runs it, and a start does if the node has a private containerd.
   * - `real node`: any node that is not simulated.
   * - `private containerd`: a real node without `--cri-socket`. An existing runtime brings its own network.
   */
  readonly scope: 'computer' | 'real node' | 'private containerd';
  /**
   * What a start does with the verdict `missing`; it shows every warning. A row refuses only if the node could not
   * start at all, because a cluster without pods still serves its store and its actors.
   */
  readonly atStart?: 'refuse' | 'warn';
  /** True if even a warning means that the demo would fail. */
  readonly stopsDemo?: boolean;
  readonly check: (input: TrialInput) => Check | Promise<Check | Check[]>;
}

/** A check that fails in one way. */
interface Requirement {
  /** Resolves to the problem, or to undefined. */
  readonly trial: (input: TrialInput) => Promise<string | undefined>;
  readonly passed: string;
  readonly verdict: Exclude<Verdict, 'ok'>;
  readonly consequence: string;
  readonly remedy: string;
}

function requirement(
  name: string,
  { trial, passed, verdict, consequence, remedy }: Requirement,
): CheckRow['check'] {
  return async (input) => {
    const problem = await trial(input);
    if (problem === undefined) return ok(name, passed);
    return { name, verdict, found: `${problem}: ${consequence}`, cure: remedy };
  };
}

export const CHECKS: readonly CheckRow[] = [
  { scope: 'computer', check: () => nodeCheck(process.version) },
  { scope: 'computer', atStart: 'warn', check: ({ probe, uid }) => privilegeCheck(probe, uid) },
  { scope: 'computer', check: ({ probe }) => installedPackagesCheck(probe) },
  {
    scope: 'computer',
    atStart: 'refuse',
    check: ({ probe }) => requiredPackageChecks(probe, 'absent'),
  },
  {
    scope: 'computer',
    atStart: 'warn',
    check: ({ probe }) => requiredPackageChecks(probe, 'incomplete'),
  },
  { scope: 'computer', check: ({ probe }) => packageChecks(probe, ({ required }) => !required) },
  {
    scope: 'computer',
    atStart: 'warn',
    check: ({ probe, uid }) => cgroupCheck(probe, uid === 0),
  },
  {
    scope: 'computer',
    atStart: 'warn',
    check: ({ probe, directory, setup }) => overlayCheck(probe, directory, setup),
  },
  // A node reports this itself, once it has a policy to enforce.
  { scope: 'computer', check: ({ probe }) => bridgeFilterCheck(probe) },
  { scope: 'computer', check: ({ probe }) => forwardingCheck(probe) },
  {
    scope: 'computer',
    atStart: 'warn',
    check: ({ probe, directory, setup }) => nftablesChecks(probe, proxyOf(setup, defaultsOf(directory)).mode),
  },
  { scope: 'computer', check: ({ probe }) => ipvsCheck(probe) },
  { scope: 'computer', check: ({ probe, directory }) => diskCheck(probe, directory) },
  {
    scope: 'real node',
    atStart: 'warn',
    stopsDemo: true,
    check: requirement('eviction', {
      trial: ({ probe, directory, setup }) => evictionProblem(probe, directory, setup),
      passed: "the disk is within the node's thresholds",
      verdict: 'warning',
      consequence: 'under DiskPressure, the node evicts pods and accepts no new ones',
      remedy: 'free some space, or lower the threshold with --eviction-hard',
    }),
  },
  {
    scope: 'private containerd',
    atStart: 'refuse',
    check: requirement('namespaces', {
      trial: ({ probe }) => namespaceProblem(probe),
      passed: 'a mount namespace can be created',
      verdict: 'missing',
      consequence: 'containerd cannot start',
      remedy: 'install util-linux, and run as root with CAP_SYS_ADMIN; a container needs --privileged',
    }),
  },
  {
    scope: 'private containerd',
    atStart: 'refuse',
    check: ({ probe, setup }) => additionChecks(probe, setup.containerdConfig),
  },
  {
    scope: 'private containerd',
    atStart: 'warn',
    check: ({ probe, setup }) => credentialChecks(probe, setup.registriesFile),
  },
  // A node that starts replaces a containerd that hangs.
  { scope: 'private containerd', check: ({ directory, clock }) => hungRuntimeChecks(directory, clock) },
  {
    scope: 'real node',
    atStart: 'refuse',
    check: ({ probe, directory, setup, clock }) =>
      setup.criSocket === undefined
        ? privateRuntimeCheck(probe, directory, setup)
        : existingRuntimeCheck(probe, setup.criSocket, clock),
  },
  {
    scope: 'private containerd',
    atStart: 'refuse',
    check: ({ probe, networks, hasPodCidr }) => routeChecks(probe, networks, hasPodCidr),
  },
  {
    scope: 'private containerd',
    atStart: 'warn',
    check: ({ probe, networks, directory, setup }) =>
      firewallChecks(probe, networks.podNetwork, ownChainOf(directory, setup)),
  },
  {
    scope: 'private containerd',
    atStart: 'warn',
    stopsDemo: true,
    check: requirement('dns', {
      trial: async ({ probe }) =>
        (await probe.isPortTaken(53)) ? 'another program listens on port 53 at all addresses' : undefined,
      passed: 'no conflict on port 53 was found',
      verdict: 'warning',
      consequence: 'pods cannot resolve the names of Services',
      remedy:
        'find it with "ss -lntup sport = :53", and bind it to its own addresses (dnsmasq: bind-interfaces)',
    }),
  },
];
