// The flags that `troupe sim` and `troupe lab run` share.
import type { Command } from 'commander';
import { PROFILE_NAMES, type ProfileName } from '../../lab/scenarios/scenario.ts';
import { parseDuration } from '../../schemas/time.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import type { FileOptions } from '../manifests.ts';
import { EXIT_CODES_HELP, type ReportFlags } from './deliver.ts';

/** The exit codes 1 and 3 are verdicts. */
export const ERROR_EXIT_CODE = 2;
export const MAX_WORKERS = 256;

export interface ChartFlags {
  readonly values?: string[];
  readonly set?: string[];
  readonly release?: string;
}

export interface RunFlags extends FileOptions, ChartFlags, ReportFlags {
  readonly scenario?: string;
  readonly profile?: string;
  readonly seed?: string;
  readonly module?: string[];
}

export function declareChartFlags(command: Command): Command {
  return command
    .option('--values <file>', 'values for a Helm chart; may be repeated', collectRepeated)
    .option('--set <key=value>', 'value for a Helm chart; may be repeated', collectRepeated)
    .option('--release <name>', 'release name for a Helm chart (default: release-name)');
}

export function declareInputs(command: Command): Command {
  command
    .option(
      '-f, --filename <path>',
      'manifest file, directory, Helm chart or kustomization, or - for stdin; may be repeated',
      collectRepeated,
    )
    .option('-R, --recursive', 'read directories recursively')
    .option('--scenario <file>', 'scenario with the faults and invariants, or Chaos Mesh experiments');
  return declareChartFlags(command);
}

export function declareModulesAndReport(command: Command): Command {
  return command
    .option(
      '--module <file>',
      'TypeScript or JavaScript module that exports invariants or kinds; may be repeated',
      collectRepeated,
    )
    .option('--report <directory>', 'write HTML, JSON and JUnit reports to this directory')
    .addHelpText('after', `\n${EXIT_CODES_HELP}`);
}

export function integerFlag(
  flag: string,
  text: string | undefined,
  min: number,
  max: number,
): number | undefined {
  if (text === undefined) return undefined;
  if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
  throw new UsageError(`invalid argument "${text}" for "--${flag}" flag: must be in range [${min}-${max}]`);
}

export function durationFlag(flag: string, text: string | undefined): number | undefined {
  if (text === undefined) return undefined;
  const ms = parseDuration(text);
  if (ms !== undefined && ms >= 100) return Math.round(ms);
  throw new UsageError(
    `invalid argument "${text}" for "--${flag}" flag: must be a duration of at least 100ms`,
  );
}

export function profileFlag({ profile }: RunFlags): ProfileName | undefined {
  const name = PROFILE_NAMES.find((one) => one === profile);
  if (name || profile === undefined) return name;
  throw new UsageError(
    `invalid argument "${profile}" for "--profile" flag: must be ${PROFILE_NAMES.join(' or ')}`,
  );
}

export function firstSeed({ seed }: RunFlags): number {
  return integerFlag('seed', seed, 0, 1e15) ?? 1;
}
