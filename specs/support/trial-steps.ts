// Gives each test a `TrialWorld`, and has the steps on its Deployment `web`. A title with "hosts" gets two of them.
import { type Load, type Release, TrialWorld, trialOf } from './trial-world.ts';

export const SERVICE = { rate: 40 };
export const WORKER = { rate: 40, isWorker: true };
export const BAD = { name: 'v2', fails: 1 };
export const SOUND = { name: 'v2' };

export let world: TrialWorld;
beforeEach(async () => {
  world = await TrialWorld.start(1, expect.getState().currentTestName!.includes('hosts') ? 2 : 1);
});
afterEach(() => world.cluster.close());

export const web = () => world.cluster.resource('deployments').ref('web');
export const rollout = () => web().rollout;
export const advance = (seconds: number) => world.cluster.advance(seconds * 1_000);
export const patch = (spec: object) => world.cluster.patch('deployments', 'web', { spec });
export const release = (one: Release, spec?: object) => world.release('web', one, spec);
export const trial = async () => trialOf(await web().get());
export const releaseOf = (spec: any) => JSON.parse(spec.containers[0].args[1]).name;

/** The release of each pod, including those that terminate. */
export async function pods(): Promise<string> {
  const { items } = await world.cluster.resource('pods').list();
  return items
    .map(({ spec }) => releaseOf(spec))
    .sort()
    .join(' ');
}

export async function deploy(load: Load = SERVICE, spec?: object, annotations?: Record<string, string>) {
  await world.deploy('web', load, spec, annotations);
  await advance(3);
}

/** Advances until the trial has a verdict. */
export async function verdict(maxSeconds = 200) {
  const startedAt = world.now;
  do await advance(1);
  while ((await trial())?.status === 'Unknown' && world.now - startedAt < maxSeconds * 1_000);
  return { ...(await trial())!, seconds: (world.now - startedAt) / 1_000 };
}

/** What `kubectl rollout status` concludes from the status. */
export async function kubectlStatus(): Promise<string> {
  const { metadata, spec, status = {} } = await web().get();
  const { observedGeneration = 0, replicas = 0, updatedReplicas = 0, availableReplicas = 0 } = status;
  if (metadata.generation! > observedGeneration) return 'waiting';
  const progressing = status.conditions?.find(({ type }) => type === 'Progressing');
  if (progressing?.reason === 'ProgressDeadlineExceeded') return 'failed';
  const isDone =
    updatedReplicas >= Math.max(spec!.replicas!, replicas) && availableReplicas >= updatedReplicas;
  return isDone ? 'done' : 'waiting';
}

/** The distinct conclusions of kubectl, in order, looking every 100 ms. */
export async function kubectlStatuses(seconds: number): Promise<string[]> {
  const seen: string[] = [];
  for (let step = 0; step < seconds * 10; step += 1) {
    const status = await kubectlStatus();
    if (seen.at(-1) !== status) seen.push(status);
    await world.cluster.advance(100);
  }
  return seen;
}
