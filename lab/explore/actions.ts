// The actions with a body in one run. A crash after their commit loses them, and nothing repeats them.
import { messageOf } from '../../actors/machines/index.ts';
import type { SimulatedAction } from '../../messaging/simulated-invocation.ts';
import { labelOf } from './actors.ts';
import type { Replicas } from './replicas.ts';
import { isMistake, type RunScope } from './scope.ts';

export function actionSimulator(
  { world, knowledge, choose, tell, fail, noteChange }: RunScope,
  replicas: Replicas,
  crash: () => void,
): (action: SimulatedAction) => Promise<void> {
  let isCrashing = false;
  return async ({ name, object, run }) => {
    const [label, subject] = [labelOf(object), `${object.kind}.${name}`];
    const what = `the action ${name} of ${label}`;
    if (!isCrashing && replicas.mayCrash && choose(`${label} acts ${name}`, ['crash'])) {
      isCrashing = true;
      world.clock.after(0, () => {
        isCrashing = false;
        crash();
      });
    }
    if (isCrashing) return tell(() => `${what} is lost in a crash`);
    tell(() => `  ${label} runs the action ${name}`);
    try {
      await run();
    } catch (cause) {
      if (isMistake(cause)) fail({ check: 'exception', subject, cause, message: `${what} throws ${cause}` });
      else knowledge.warn(`action ${subject}`, `The action ${name} of ${label} failed: ${messageOf(cause)}`);
      throw cause;
    } finally {
      noteChange();
    }
  };
}
