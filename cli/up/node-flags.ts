// The flags of a node's settings, for `up`, `node` and `node join`.
import { resolve } from 'node:path';
import type { Command } from 'commander';
import { type GivenSettings, parseNodeSettings } from '../../daemon/node/settings/parse.ts';
import { NODE_FLAGS } from '../../daemon/node/settings/table.ts';
import type { NodeConfig } from '../../drivers/computer/node-config.ts';
import { collectRepeated } from '../command.ts';
import { UsageError } from '../errors.ts';
import { flagName } from './remembered-flags.ts';

export interface NodeSettingFlags extends GivenSettings {
  readonly runtime?: string;
}

/** For a command that starts a node again with another `--node-taint`. */
export const TAINTS_UNCHANGED =
  '--node-taint applies only when the Node is created: change the taints of an existing node with "troupe taint"';

export function declareNodeSettings(on: Command): Command {
  for (const [name, { type, argument = type, help }] of Object.entries(NODE_FLAGS)) {
    const option = on.createOption(flagName(name) + (type === 'boolean' ? '' : ` <${argument}>`), help);
    if (type === 'list') option.argParser(collectRepeated);
    // The flag is remembered, and the next start may have another working directory.
    if (type === 'path') option.argParser((path) => path && resolve(path));
    on.addOption(option);
  }
  return on;
}

/** `directory` is the state directory, if it is known yet. Errors: a UsageError, or those of a file. */
export function parseNodeFlags(flags: NodeSettingFlags, command: string, directory?: string): NodeConfig {
  const isSimulated = flags.runtime === 'simulated';
  return parseNodeSettings(flags, { isSimulated, directory }, (name, value, reason) => {
    throw new UsageError(
      `invalid argument ${JSON.stringify(value)} for "${flagName(name)}" flag: ${reason}`,
      command,
    );
  });
}
