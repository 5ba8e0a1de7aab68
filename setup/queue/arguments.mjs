// Reads the arguments of the suites that run on the queue. Pure.
import { SetupProblem } from '../run.mjs';
import { AREA_NAMES } from './jobs.mjs';

const USAGE =
  'usage: npm run test:system -- [FILTER...] [--area=NAME] [--shard=1/4] [--commit=ID] [--summary | --record] [-i] ' +
  '[-t TITLE] [--JEST-OPTION=VALUE]';
/** Jest's options whose value can be the next word. Any other must be written with `=`. */
const JEST_OPTIONS_WITH_VALUE = ['-t', '--testNamePattern', '--seed', '--testTimeout'];

/**
 * Returns `{areas, filters, isFiltered, jestArgs, selectsTitles, shard, commit, isSerial, action}`. `action` is `run`,
 * `summary` or `record`. Jest's options need a filter, unless the suite `isSelection` of a few files.
 */
export function queueArguments(words, { isSelection = false } = {}) {
  const options = { areas: [], filters: [], jestArgs: [], isSerial: false, action: 'run' };
  const rest = [...words];
  while (rest.length > 0) {
    const word = rest.shift();
    const [, name, given] = /^--(area|shard|commit|part)(?:=(.*))?$/s.exec(word) ?? [];
    const value = name && (given ?? rest.shift() ?? '');
    if (name === 'area') options.areas.push(...value.split(',').map(areaOf));
    else if (name === 'shard') options.shard = shardIn(value);
    else if (name === 'commit') options.commit = value;
    else if (name === 'part')
      throw new SetupProblem('the suite has no parts; use --area=NAME or --shard=1/4');
    else if (['--summary', '--record'].includes(word)) options.action = word.slice('--'.length);
    else if (['-i', '--runInBand'].includes(word)) options.isSerial = true;
    else if (JEST_OPTIONS_WITH_VALUE.includes(word)) options.jestArgs.push(word, rest.shift() ?? '');
    else if (word.startsWith('-')) options.jestArgs.push(word);
    else options.filters.push(filterOf(word));
  }
  const [jestFlag] = options.jestArgs;
  const isFiltered = options.filters.length + options.areas.length > 0;
  if (jestFlag !== undefined && ((!isFiltered && !isSelection) || options.action !== 'run'))
    throw new SetupProblem(
      `${jestFlag} would go to Jest, which needs a filter or an area beside it\n${USAGE}`,
    );
  const selectsTitles = options.jestArgs.some((word) => /^(-t|--testNamePattern)(=|$)/.test(word));
  return { ...options, isFiltered, selectsTitles };
}

function areaOf(name) {
  if (AREA_NAMES.includes(name)) return name;
  throw new SetupProblem(`unknown area "${name}"; use one of ${AREA_NAMES.join(', ')}`);
}

function shardIn(text) {
  const [index, count] = /^(\d{1,3})\/(\d{1,3})$/.exec(text)?.slice(1).map(Number) ?? [];
  if (index >= 1 && index <= count) return { index, count };
  throw new SetupProblem(`"${text}" is no shard; write the second of four as --shard=2/4`);
}

function filterOf(word) {
  try {
    RegExp(word);
    return word;
  } catch (error) {
    throw new SetupProblem(`a filter is a regular expression: ${error.message}`);
  }
}
