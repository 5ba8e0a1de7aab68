// Runs one spec file with Jest's usual test runner, and adds its CPU time and that of its specs to the result for the
// reporter.
const { default: runFile } = require('jest-circus/runner');
const { cpuMs } = require('./cpu-time.cjs');

module.exports = async (globalConfig, config, environment, ...rest) => {
  const beforeMs = cpuMs();
  const result = await runFile(globalConfig, config, environment, ...rest);
  result.perfStats = { ...result.perfStats, cpuMs: cpuMs() - beforeMs, specs: environment.specCosts };
  return result;
};
