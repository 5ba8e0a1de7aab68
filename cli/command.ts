// The interface of a CLI command: its argument declarations and its action. A command prints through its session,
// throws on failure, and never accesses the process directly.

import type { Command } from 'commander';
import type { Session } from './session.ts';

/** Runs the command with parsed arguments. Resolves to the exit code; undefined means 0. */
export type Action<Options> = (
  session: Session,
  args: string[],
  options: Options,
) => Promise<number> | Promise<void>;

export interface CommandDefinition<Options = object> {
  /** Adds `--directory`, which selects the cluster to which the session connects. */
  readonly takesDirectory?: true;
  /** Adds arguments, options and examples. */
  readonly declare: (command: Command) => void;
  run(...args: Parameters<Action<Options>>): ReturnType<Action<Options>>;
  /** The exit code for errors, given the command's arguments. Default: 1. */
  readonly errorExitCode?: (args: readonly string[]) => number;
}

/** An entry in the command table. The module is loaded only when the command is used. */
export interface CommandRow {
  readonly name: string;
  /** One line for `troupe --help`. */
  readonly summary: string;
  /** The command loads the schemas of a cluster's kinds itself, if it needs them. Otherwise they load first. */
  readonly defersSchemas?: true;
  readonly load: () => Promise<{ readonly command: CommandDefinition }>;
}

interface RawCommand extends Command {
  readonly rawArgs: readonly string[];
}

/** A `preAction` hook that sets the option `argsAfterDash` to the arguments after `--`, if there is a `--`. */
export function captureArgsAfterDash(_parent: Command, command: Command): void {
  const { rawArgs } = rootOf(command);
  const at = rawArgs.indexOf('--');
  command.setOptionValue('argsAfterDash', at < 0 ? undefined : rawArgs.slice(at + 1));
}

function rootOf(command: Command): RawCommand {
  return (command.parent ? rootOf(command.parent) : command) as RawCommand;
}

/** Collects the values of a repeatable option. */
export function collectRepeated(value: string, before: string[] | undefined): string[] {
  return [...(before ?? []), value];
}
