// `troupe actor`: operates the actors of kinds from `defineKind`. Each subcommand is a file in cli/actor.

import { bulk } from '../actor/bulk.ts';
import { exportActors } from '../actor/export.ts';
import { failures } from '../actor/failures.ts';
import { edit, pause, remove, resume } from '../actor/operations.ts';
import { redeliver } from '../actor/redeliver.ts';
import { cancel, erase, retry } from '../actor/repair.ts';
import { rollback } from '../actor/rollback.ts';
import { send } from '../actor/send.ts';
import { stuck } from '../actor/stuck.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';

const SUBCOMMANDS: Readonly<Record<string, CommandDefinition>> = {
  send,
  rollback,
  failures,
  stuck,
  retry,
  cancel,
  pause,
  resume,
  edit,
  delete: remove,
  erase,
  bulk,
  redeliver,
  export: exportActors,
};

export const command: CommandDefinition = {
  declare(parent) {
    parent.argument('[command]').usage('<command> [options]');
    for (const [name, { declare }] of Object.entries(SUBCOMMANDS)) declare(parent.command(name));
  },
  run(session, [name = '', ...args], flags) {
    if (Object.hasOwn(SUBCOMMANDS, name)) return SUBCOMMANDS[name]!.run(session, args, flags);
    const problem = name ? `unknown command "${name}" for "troupe actor"` : 'a command is required';
    throw new UsageError(`${problem}: use ${Object.keys(SUBCOMMANDS).join(', ')}`, 'actor', { verb: name });
  },
};
