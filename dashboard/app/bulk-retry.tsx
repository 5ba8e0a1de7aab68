// The button that retries all the failed work of a cause, and the progress of bulk operations.
import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Failure } from '../../client/failures.ts';
import { impactText } from '../../schemas/custom/failure-text.ts';
import { operationOutcome } from '../model/operations.ts';
import type { FailureReport, OperationRow } from '../model/protocol.ts';
import { apiUrl, type Outcome, outcomeOfError, post } from './api.ts';
import { Notice } from './notices.tsx';
import { usePage } from './page.ts';
import { Dialog } from './repairs.tsx';

const isRunning = ({ phase }: OperationRow): boolean => phase === 'Selecting' || phase === 'Running';

interface RetryProps {
  readonly failure: Failure;
  readonly operations: readonly OperationRow[];
  readonly onStarted: () => void;
}

export function RetryCause({ failure, operations, onStarted }: RetryProps): VNode {
  const { namespace } = usePage();
  const { kind, cause } = failure;
  const [step, setStep] = useState<'asking' | 'starting' | Outcome>();
  const isBusy =
    step === 'starting' ||
    operations.some((one) => isRunning(one) && one.kind === kind && one.cause === cause);
  const start = async (): Promise<void> => {
    setStep('starting');
    setStep(
      await post(apiUrl('retry', { namespace }), { kind, cause }).then(() => undefined, outcomeOfError),
    );
    onStarted();
  };
  return (
    <>
      <button type="button" class="primary" disabled={isBusy} onClick={() => setStep('asking')}>
        Retry all…
      </button>
      {typeof step === 'object' && (
        <Notice tone={step.tone} title={step.title}>
          {step.message}
        </Notice>
      )}
      {step === 'asking' && (
        <Dialog
          title={`Retry ${impactText(failure)}?`}
          action="Retry"
          onConfirm={() => void start()}
          onClose={() => setStep(undefined)}
        >
          <p>Deploy the fix first. The work continues with the same idempotency keys.</p>
        </Dialog>
      )}
    </>
  );
}

export function OperationProgress({
  operation,
  report,
}: {
  readonly operation: OperationRow;
  readonly report: FailureReport;
}): VNode {
  const { session } = usePage();
  const { name, namespace, kind, verb, cause, actors, done, failed } = operation;
  const { tone, title, detail } = operationOutcome(operation, report);
  const message = operation.message ?? detail;
  const [problem, setProblem] = useState<Outcome>();
  const stop = () =>
    post(apiUrl('stop', { namespace }), { name }).catch((error) => setProblem(outcomeOfError(error)));
  const counts = `${done.toLocaleString('en')} of ${actors.toLocaleString('en')} actors`;
  return (
    <article class="card operation" aria-label={name} data-health={tone}>
      <div class="controls">
        <strong>{`${verb} ${kind.split('.')[0]}`}</strong>
        <span class="muted">{cause && `cause ${cause}`}</span>
        <span class="pill">{title}</span>
        <progress max={actors || 1} value={done} />
        <span>{failed > 0 ? `${counts}, ${failed.toLocaleString('en')} failed` : counts}</span>
        {session.allowsRepair && isRunning(operation) && (
          <button type="button" onClick={() => void stop()}>
            Stop
          </button>
        )}
      </div>
      {(problem ?? message) && <p class="muted">{problem?.message ?? message}</p>}
    </article>
  );
}
