// Runs jobs as the schedule admits them, until all have ended or a signal stops the run.
import { availableParallelism, cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { stopSignal } from '../run.mjs';
import { startJob } from './run-job.mjs';
import { inOrder, nextJob } from './schedule.mjs';

const TICK_MS = 500;
/** The recent CPU use of a job is its mean over this many ticks. */
const RECENT_TICKS = 20;
const MIN_MEASURED_SECONDS = 2;

/** Calls `onResult` for each job that runs to its end. A job that a signal interrupts has no result. */
export async function runQueue(jobs, { run, costs, isSerial, onResult }) {
  const waiting = inOrder(jobs, costs);
  const running = new Set();
  const cores = availableParallelism();
  const busyCores = computerMeter();
  let failure;
  let wake = () => {};
  const start = (job) => {
    waiting.splice(waiting.indexOf(job), 1);
    const entry = { job, started: startJob(job, run), startedAt: performance.now(), samples: [] };
    running.add(entry);
    entry.started.ended
      // A signal for all processes can reach a job before it reaches the queue.
      .then((result) => (result.why ? sleep(TICK_MS, result) : result))
      .then((result) => isInterrupted(entry) || onResult(result))
      .catch((error) => {
        failure = error;
      })
      .finally(() => {
        running.delete(entry);
        wake();
      });
  };
  const pause = () =>
    new Promise((resolve) => {
      wake = resolve;
      sleep(TICK_MS).then(resolve);
    });
  try {
    while (waiting.length + running.size > 0 && !stopSignal() && !failure) {
      const job = nextJob({
        waiting,
        running: [...running].map(measure),
        costs,
        cores,
        busyCores: busyCores(),
      });
      if (job && !(isSerial && running.size > 0)) start(job);
      await pause();
    }
  } finally {
    for (const entry of running) {
      entry.isKilled = true;
      entry.started.kill();
    }
    while (running.size > 0) await pause();
  }
  if (failure) throw failure;
}

const isInterrupted = ({ isKilled }) => isKilled || stopSignal() !== undefined;

/** Returns the job with what it has used so far. */
function measure({ job, started, startedAt, samples }) {
  const now = { seconds: (performance.now() - startedAt) / 1_000, cpuSeconds: started.cpuSeconds() };
  return now.cpuSeconds === undefined ? job : { ...job, ...now, recentCores: recentCores(samples, now) };
}

/** Returns a function that tells how many of the cores for this process have been busy recently. */
function computerMeter() {
  const samples = [];
  return () => {
    const all = cpus();
    const busyMs = all.reduce(
      (total, { times }) => total + times.user + times.nice + times.sys + times.irq,
      0,
    );
    const now = { seconds: performance.now() / 1_000, cpuSeconds: busyMs / 1_000 };
    return ((recentCores(samples, now) ?? 0) * availableParallelism()) / Math.max(1, all.length);
  };
}

function recentCores(samples, now) {
  samples.push(now);
  if (samples.length > RECENT_TICKS) samples.shift();
  const seconds = now.seconds - samples[0].seconds;
  return seconds < MIN_MEASURED_SECONDS ? undefined : (now.cpuSeconds - samples[0].cpuSeconds) / seconds;
}
