// The entry point of a host's worker thread, which runs one task at a time.
import { getPriority, setPriority } from 'node:os';
import { parentPort, receiveMessageOnPort, workerData } from 'node:worker_threads';
import { MATCH_CONDITIONS_TASK } from '../../actors/admission/matching.ts';
import { POLICY_TASK } from '../../actors/admission/policies/policy-evaluation.ts';
import { asTroupeError } from '../../messaging/envelope.ts';
import type { Task } from '../../schemas/custom/costly.ts';
import { RULES_TASK } from '../../schemas/custom/custom-kind.ts';
import { YAML_TASK } from '../../schemas/yaml/task.ts';
import type { WorkerReply, WorkerRequest, WorkerSetup } from './protocol.ts';

const TASKS: readonly Task[] = [RULES_TASK, POLICY_TASK, MATCH_CONDITIONS_TASK, YAML_TASK];
/** Gives the event loop precedence when they compete for a core. */
const NICE_INCREMENT = 5;
const MAX_NICE = 19;

const { answers, hasAnswer } = workerData as WorkerSetup;
const sources: object[] = [];
const send = (reply: WorkerReply) => parentPort!.postMessage(reply);

function lookup(question: unknown): unknown {
  Atomics.store(hasAnswer, 0, 0);
  send({ question });
  Atomics.wait(hasAnswer, 0, 0);
  return receiveMessageOnPort(answers)!.message;
}

// Only on Linux does the priority belong to the thread, and not to the process.
if (process.platform === 'linux') setPriority(Math.min(getPriority() + NICE_INCREMENT, MAX_NICE));

parentPort!.on('message', ({ task, slot, source, input }: WorkerRequest) => {
  if (source) sources[slot] = source;
  try {
    const { run } = TASKS.find(({ name }) => name === task)!;
    send({ result: run(sources[slot] as never, input as never, lookup) });
  } catch (error) {
    const { code, message, details } = asTroupeError(error);
    send({ error: { code, message, details } });
  }
});
