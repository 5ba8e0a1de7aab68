// Turns node settings, from flags or from the option of `startCluster`, into what up.json stores.
import { resolve } from 'node:path';
import { thresholdProblem } from '../../../actors/node/agent/images/thresholds.ts';
import type { NodeConfig } from '../../../drivers/computer/node-config.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { fields, must, ofType, type Rule, text } from '../../../schemas/options.ts';
import type { NodeSettings } from './node-settings.ts';
import { NODE_FLAGS, NODE_SETTINGS, type NodeFlagName, type ParseState, type Setting } from './table.ts';
import { fail } from './values.ts';

/** The command line gives numbers as text. */
export type GivenSettings = {
  readonly [Name in NodeFlagName]?: string | number | boolean | readonly string[];
};

const RULES: Readonly<Record<Setting['type'], Rule>> = {
  string: text,
  path: text,
  number: must('an integer', Number.isInteger),
  boolean: ofType('boolean'),
  list: must(
    'an array of strings',
    (all) => Array.isArray(all) && all.every((one) => typeof one === 'string'),
  ),
};

const rules = Object.entries(NODE_SETTINGS).map(([name, { type }]) => [name, RULES[type]]);

/** Checks the names and types of the settings. {@link parseNodeSettings} checks their values. */
export const NODE_SETTINGS_OPTION = fields<NodeSettings>(Object.fromEntries(rules));

/**
 * The result has the key of every setting, so it replaces all those of an earlier plan. Errors: those of `refuse`, and
 * those of a file that a setting names.
 */
export function parseNodeSettings(
  given: GivenSettings,
  { isSimulated, directory, ...initial }: ParseState,
  refuse: (name: NodeFlagName, value: string, reason: string) => never,
): NodeConfig {
  const rows = Object.entries(NODE_FLAGS) as [NodeFlagName, Setting][];
  const unset = Object.fromEntries(rows.map(([, { storedAs }]) => [storedAs, undefined]));
  let config: NodeConfig = { ...unset, limits: {}, ...initial };
  for (const [name, setting] of rows) {
    for (const value of [given[name] ?? []].flat().map(String)) {
      try {
        config = {
          ...config,
          [setting.storedAs]: parseValue(setting, value, { ...config, isSimulated, directory }),
        };
      } catch (error) {
        if (error instanceof TroupeError) throw error;
        refuse(name, value, (error as Error).message);
      }
    }
  }
  const problem = config.imageThresholds && thresholdProblem(config.imageThresholds);
  if (problem) {
    const name = given.imageGcLowThreshold === undefined ? 'imageGcHighThreshold' : 'imageGcLowThreshold';
    refuse(name, String(given[name]), problem);
  }
  return config;
}

function parseValue(setting: Setting, value: string, state: ParseState): NodeConfig[keyof NodeConfig] {
  if (setting.needsPrivateContainerd && (state.isSimulated || state.criSocket !== undefined)) {
    const other = state.criSocket === undefined ? '--runtime simulated' : '--cri-socket';
    fail(`it configures the private containerd, which ${other} does not use`);
  }
  return setting.parse(setting.type === 'path' ? resolve(value || fail('a path is needed')) : value, state);
}
