// Decides the order of the jobs, their shards, and which of them may start next. Pure.
//
// `costs` has `[seconds, CPU seconds]` for each job ID, from an earlier run. The cores of a job are their quotient.

/** Real clusters miss their heartbeats when they compete for every core. */
const REAL_SHARE = 0.8;
const IDLE_SHARE = 0.9;
/** This bounds the memory, and the number of clusters that can be busy at the same moment. */
const REAL_JOBS_PER_CORE = 3;
/** A job without a record is assumed to be long, so that it cannot delay the end. */
const UNKNOWN_SECONDS = { memory: 30, emulated: 300, real: 60, alone: 60 };
const UNKNOWN_CORES = { memory: 1, emulated: 1, real: 0.5, alone: 1 };
/** The first seconds of a job load the product, so they are busy whatever its record says. */
const WARM_UP_SECONDS = 15;

const secondsOf = (job, costs) => costs[job.id]?.[0] ?? UNKNOWN_SECONDS[job.sort];
const sum = (numbers) => numbers.reduce((total, one) => total + one, 0);

/** The `seconds` and `cpuSeconds` that a running job has taken so far replace a missing record. */
function coresOf(job, costs) {
  const [seconds, cpuSeconds] = costs[job.id] ?? [];
  if (cpuSeconds !== undefined) {
    const mean = cpuSeconds / Math.max(seconds, 1);
    return job.seconds < WARM_UP_SECONDS ? Math.max(mean, UNKNOWN_CORES.real) : mean;
  }
  const isMeasured = job.sort === 'real' && job.seconds > WARM_UP_SECONDS && job.cpuSeconds !== undefined;
  return isMeasured ? job.cpuSeconds / job.seconds : UNKNOWN_CORES[job.sort];
}

/** The longest jobs come first, and those that run alone come last, so that the machine is emptied only once. */
export function inOrder(jobs, costs) {
  const isAlone = (job) => Number(job.sort === 'alone');
  return jobs.toSorted(
    (a, b) => isAlone(a) - isAlone(b) || secondsOf(b, costs) - secondsOf(a, costs) || (a.id < b.id ? -1 : 1),
  );
}

/** Returns shard `index` of `count`, from 1. Each job is in one shard, and the shards take about the same time. */
export function shardOf(jobs, costs, { index, count }) {
  const weightOf = (job) => secondsOf(job, costs) * (job.sort === 'alone' ? 2 : coresOf(job, costs));
  const weights = Array(count).fill(0);
  const heaviestFirst = inOrder(jobs, costs).toSorted((a, b) => weightOf(b) - weightOf(a));
  return heaviestFirst.filter((job) => {
    const lightest = weights.indexOf(Math.min(...weights));
    weights[lightest] += weightOf(job);
    return lightest === index - 1;
  });
}

/**
 * Returns the first of the ordered `waiting` jobs that may start beside `running`, if there is one. Real jobs fill
 * their share of the `cores`, and none runs beside a spec of latency. The others only get the CPU time that these leave,
 * and one more starts while a core is partly idle. Of the computer's `busyCores`, those that other programs use are
 * not available.
 */
export function nextJob({ waiting, running, costs, cores, busyCores = 0 }) {
  const recentOf = (jobs) => sum(jobs.map((job) => job.recentCores ?? coresOf(job, costs)));
  const real = running.filter(({ sort }) => sort === 'real');
  const foreign = Math.max(0, busyCores - recentOf(running));
  const budget = REAL_SHARE * cores - foreign;
  // A record is the mean of busy and idle phases, so the recent use counts as much.
  const expected = (sum(real.map((job) => coresOf(job, costs))) + recentOf(real)) / 2;
  const hasRoom = real.length < REAL_JOBS_PER_CORE * cores && recentOf(real) < budget;
  const hasAlone = running.some(({ sort }) => sort === 'alone');
  const others = running.length - real.length - Number(hasAlone);
  const isIdle = others === 0 || (others < cores && foreign + recentOf(running) < IDLE_SHARE * cores);
  return waiting.find((job) => {
    if (job.sort === 'memory' || job.sort === 'emulated') return isIdle;
    if (hasAlone) return false;
    if (job.sort === 'alone') return real.length === 0;
    return real.length === 0 || (hasRoom && expected + coresOf(job, costs) <= budget);
  });
}
