// Reads a command line that may be incomplete or wrong, for completion and for suggestions. Unlike commander's parser,
// it runs nothing and never fails.
import type { Command, Option } from 'commander';

export interface CommandLine {
  /** The innermost command that the words name, or the program. */
  readonly command: Command;
  /** The words after that command that are neither flags nor their values. */
  readonly operands: readonly string[];
  /** The values of the flags, by attribute name. */
  readonly values: Readonly<Record<string, string | true>>;
  /** The last word, if it is a flag that still needs its value. */
  readonly pending: Option | undefined;
}

export function readCommandLine(program: Command, words: readonly string[]): CommandLine {
  let command = program;
  let pending: Option | undefined;
  const operands: string[] = [];
  const values: Record<string, string | true> = {};
  for (const word of words) {
    if (pending) {
      values[pending.attributeName()] = word;
      pending = undefined;
    } else if (word === '--') break;
    else if (/^-./.test(word)) {
      const [, flag, value] = /^(--[^=]*|-.)=?(.+)?$/s.exec(word)!;
      const option = optionsOf(command).find(({ short, long }) => flag === short || flag === long);
      if (option?.required && value === undefined) pending = option;
      else if (option) values[option.attributeName()] = value ?? true;
    } else {
      const inner = operands.length === 0 && command.commands.find((one) => one.name() === word);
      if (inner) command = inner;
      else operands.push(word);
    }
  }
  return { command, operands, values, pending };
}

/** The visible options that a command accepts: its own, then those of the commands around it. */
export function optionsOf(command: Command): Option[] {
  const help = command.createHelp();
  return [...help.visibleOptions(command), ...(command.parent ? optionsOf(command.parent) : [])];
}

/** The words that can follow a command, each with its description: subcommands, or the actions that it declares. */
export function verbsOf(command: Command): [word: string, description: string][] {
  const subcommands = command.createHelp().visibleCommands(command);
  return [
    ...subcommands.map((one): [string, string] => [one.name(), one.description()]),
    ...(ACTIONS[command.name()] ?? []).map((action): [string, string] => [action, '']),
  ];
}

/** The first argument of the commands that have no subcommands, but choose what to do by it. */
export const ACTIONS: Readonly<Record<string, readonly string[]>> = {
  completion: ['bash', 'zsh', 'fish'],
  create: ['configmap', 'cronjob', 'deployment', 'job', 'namespace', 'secret', 'service'],
  credential: ['create', 'list', 'revoke'],
  host: ['join'],
  keys: ['list', 'rotate', 'retire'],
  kubeconfig: ['create', 'list', 'revoke'],
  member: ['invite', 'list', 'remove', 'reset'],
  nats: ['create', 'renew', 'context'],
  node: ['join'],
  rollout: ['status', 'history', 'undo', 'restart', 'pause', 'resume'],
  token: ['create', 'list', 'delete'],
  top: ['pods', 'nodes'],
};
