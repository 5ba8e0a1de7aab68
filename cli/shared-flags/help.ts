// The shared flags in a command's help.
import type { Command, Option } from 'commander';
import { FLAG_USES, rowName, type SharedFlag } from './uses.ts';

/** The shared flags that neither the command nor any of its actions uses. */
export function unusedSharedFlags(command: Command): Option[] {
  const { parent } = command;
  if (!parent) return [];
  const names = parent.parent
    ? [rowName(parent.name(), command.name())]
    : Object.keys(FLAG_USES).filter((name) => name.split(' ')[0] === command.name());
  const used = names.flatMap((name) => FLAG_USES[name]?.uses ?? []);
  return (parent.parent ?? parent).options.filter(
    (option) => !used.includes(option.attributeName() as SharedFlag),
  );
}
