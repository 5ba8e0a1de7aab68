// The flags that set a node's IP address and limits. They are named as in kubelet.

import type { Command } from 'commander';
import { parseEvictionThresholds, type Threshold } from '../../actors/node/agent/eviction/thresholds.ts';
import {
  IMAGE_THRESHOLDS,
  type ImageThresholds,
  thresholdProblem,
} from '../../actors/node/agent/images/thresholds.ts';
import { nodeIpProblem } from '../../actors/node/agent/real/real-computer.ts';
import {
  parseReserved,
  type ReservedResources,
  sumReserved,
} from '../../actors/node/agent/resources/reserved.ts';
import type { NodeLimits } from '../../daemon/state/state-directory.ts';
import { parseQuantity } from '../../schemas/quantity.ts';
import { UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import { declareRegistration, type RegistrationFlags } from './registration-flags.ts';
import { declareRegistries } from './registry-flags.ts';
import { declareVolumes } from './volume-flags.ts';

export interface NodeLimitFlags extends RegistrationFlags {
  readonly secretsOnDisk?: boolean;
  readonly nodeIp?: string;
  readonly containerLogMaxSize?: string;
  readonly containerLogMaxFiles?: string;
  readonly podMaxPids?: string;
  readonly imageGcHighThreshold?: string;
  readonly imageGcLowThreshold?: string;
  readonly evictionHard?: string;
  readonly evictionPressureTransitionPeriod?: string;
  readonly kubeReserved?: string;
  readonly systemReserved?: string;
}

export function declareNodeLimits(on: Command): Command {
  return declareRegistration(declareVolumes(declareRegistries(on)))
    .option('--secrets-on-disk', "save pods' Secrets on the node, unencrypted, for an offline reboot")
    .option(
      '--node-ip <address>',
      'IP address that the node advertises (default: the address of the default route)',
    )
    .option('--container-log-max-size <quantity>', 'size at which a container log is rotated (default: 10Mi)')
    .option('--container-log-max-files <number>', 'log files to keep per container (default: 5)')
    .option('--pod-max-pids <number>', 'maximum processes per pod; -1 means no limit')
    .option(
      '--image-gc-high-threshold <percent>',
      'disk usage that starts image garbage collection (default: 85)',
    )
    .option(
      '--image-gc-low-threshold <percent>',
      'disk usage at which image garbage collection stops (default: 80)',
    )
    .option(
      '--eviction-hard <thresholds>',
      'eviction thresholds, such as memory.available<100Mi,nodefs.available<10%',
    )
    .option(
      '--eviction-pressure-transition-period <duration>',
      'time before a pressure condition is cleared (default: 5m)',
    )
    .option(
      '--system-reserved <quantities>',
      'resources reserved for the system, such as cpu=200m,memory=500Mi,ephemeral-storage=1Gi,pid=1000',
    )
    .option('--kube-reserved <quantities>', 'resources reserved for Troupe and the container runtime');
}

/** Returns undefined if the flag is not set, so that the address of the default route is used. */
export function parseNodeIpFlag({ nodeIp }: NodeLimitFlags, command: string): string | undefined {
  const problem = nodeIp === undefined ? undefined : nodeIpProblem(nodeIp);
  if (problem) throw invalid('--node-ip', nodeIp!, problem, command);
  return nodeIp;
}

/** Returns undefined if the flag is not set, so that kubelet's defaults apply. */
export function parseEvictionHard(
  { evictionHard }: NodeLimitFlags,
  command: string,
): readonly Threshold[] | undefined {
  if (evictionHard === undefined) return undefined;
  try {
    return parseEvictionThresholds(evictionHard);
  } catch (error) {
    throw invalid('--eviction-hard', evictionHard, (error as Error).message, command);
  }
}

/** Returns the sum of both flags, or undefined if neither is set and nothing is reserved. */
export function parseReservedFlags(
  { kubeReserved, systemReserved }: NodeLimitFlags,
  command: string,
): ReservedResources | undefined {
  if (kubeReserved === undefined && systemReserved === undefined) return undefined;
  const read = (flag: string, text = '') => {
    try {
      return parseReserved(text);
    } catch (error) {
      throw invalid(flag, text, (error as Error).message, command);
    }
  };
  return sumReserved(read('--kube-reserved', kubeReserved), read('--system-reserved', systemReserved));
}

/** Returns undefined if neither flag is set, so that kubelet's defaults apply. */
export function parseImageGcFlags(flags: NodeLimitFlags, command: string): ImageThresholds | undefined {
  const { imageGcHighThreshold, imageGcLowThreshold } = flags;
  if (imageGcHighThreshold === undefined && imageGcLowThreshold === undefined) return undefined;
  const percent = (flag: string, text: string | undefined, fallback: number) => {
    if (text === undefined) return fallback;
    if (/^\d{1,3}$/.test(text) && Number(text) <= 100) return Number(text);
    throw invalid(flag, text, 'must be in range [0-100]', command);
  };
  const thresholds = {
    highPercent: percent('--image-gc-high-threshold', imageGcHighThreshold, IMAGE_THRESHOLDS.highPercent),
    lowPercent: percent('--image-gc-low-threshold', imageGcLowThreshold, IMAGE_THRESHOLDS.lowPercent),
  };
  const problem = thresholdProblem(thresholds);
  if (problem) throw new UsageError(problem, command);
  return thresholds;
}

export function parseNodeLimits(flags: NodeLimitFlags, command: string): NodeLimits {
  const { containerLogMaxSize, containerLogMaxFiles, podMaxPids } = flags;
  const limits: { -readonly [Key in keyof NodeLimits]: NodeLimits[Key] } = {};
  if (containerLogMaxSize !== undefined) limits.logFileBytes = parseLogMaxSize(containerLogMaxSize, command);
  if (containerLogMaxFiles !== undefined) {
    const files = Number(containerLogMaxFiles);
    if (!Number.isInteger(files) || files < 2) {
      throw invalid('--container-log-max-files', containerLogMaxFiles, 'must be greater than 1', command);
    }
    limits.logFiles = files;
  }
  if (flags.evictionPressureTransitionPeriod !== undefined) {
    const ms = parseDuration(flags.evictionPressureTransitionPeriod);
    const flag = '--eviction-pressure-transition-period';
    if (ms === undefined)
      throw invalid(flag, flags.evictionPressureTransitionPeriod, 'must be a duration', command);
    limits.pressureTransitionMs = ms;
  }
  if (podMaxPids !== undefined) {
    const pids = Number(podMaxPids);
    if (!Number.isInteger(pids) || pids < -1 || pids === 0) {
      throw invalid('--pod-max-pids', podMaxPids, 'must be -1 or greater than 0', command);
    }
    if (pids > 0) limits.podProcesses = pids;
  }
  return limits;
}

function parseLogMaxSize(text: string, command: string): number {
  const parsed = parseQuantity(text);
  const flag = '--container-log-max-size';
  if (!parsed.ok) throw invalid(flag, text, parsed.message, command);
  const size = Number(parsed.nanos / 1_000_000_000n);
  if (size < 1) throw invalid(flag, text, 'must be greater than 0', command);
  return size;
}

function invalid(flag: string, value: string, reason: string, command: string): UsageError {
  return new UsageError(`invalid argument "${value}" for "${flag}" flag: ${reason}`, command);
}
