// Runs one spec file with Jest's usual test runner, and adds its CPU time to the result for the reporter.
const { readFileSync } = require('node:fs');
const { default: runFile } = require('jest-circus/runner');

/** Linux reports CPU time in ticks of 10 ms. */
const TICK_MS = 10;

/** The CPU time of this process and, on Linux, of its children that have exited. A detached daemon is not counted. */
function cpuMs() {
  const { user, system } = process.cpuUsage();
  const ownMs = (user + system) / 1_000;
  if (process.platform !== 'linux') return ownMs;
  const stat = readFileSync('/proc/self/stat', 'utf8');
  // The fields after the program's name start with the third. The children's times are the 16th and 17th.
  const [childUser, childSystem] = stat
    .slice(stat.lastIndexOf(')') + 2)
    .split(' ')
    .slice(13, 15);
  return ownMs + (Number(childUser) + Number(childSystem)) * TICK_MS;
}

module.exports = async (...args) => {
  const beforeMs = cpuMs();
  const result = await runFile(...args);
  result.perfStats = { ...result.perfStats, cpuMs: cpuMs() - beforeMs };
  return result;
};
