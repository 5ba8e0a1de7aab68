// Measures specs in CPU time, which does not grow while the process waits on a busy computer.
const { readFileSync } = require('node:fs');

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

/**
 * Like `cpuMs`, without the threads that compile code and mark the heap. They work for all files that the worker has run,
 * whichever spec is running. Node.js 20 cannot tell them apart.
 */
function specCpuMs() {
  const all = process.cpuUsage();
  const own = process.threadCpuUsage?.() ?? all;
  return cpuMs() - (all.user + all.system - own.user - own.system) / 1000;
}

module.exports = { cpuMs, specCpuMs };
