// Evaluates the CEL expressions of one ValidatingAdmissionPolicy for one request and one parameter object.

import { OBJECT_BUDGET, withinBudget, withoutCharge } from '../../../schemas/custom/budget.ts';
import {
  authorizer,
  type Check,
  type CheckData,
  checkFrom,
  lookupFor,
} from '../../../schemas/custom/cel/authorizer.ts';
import { celValue, type Program } from '../../../schemas/custom/cel.ts';
import { runTask, type Task } from '../../../schemas/custom/costly.ts';
import {
  type AdmissionPolicy,
  compilePolicyExpression,
  type Validation,
} from '../../../schemas/extension/admission-policy.ts';
import { causesText, Findings } from '../../../schemas/findings.ts';

export interface Violation extends Pick<Validation, 'reason'> {
  readonly message: string;
}

type Spec = NonNullable<AdmissionPolicy['spec']>;
type Evaluate = (expression: string) => unknown;

const MAX_MESSAGE = 4_096;

const compiled = new WeakMap<Spec, Map<string, Program>>();

type Inputs = Readonly<Record<string, unknown>>;

export const POLICY_TASK: Task<Spec, { inputs: Inputs; access?: CheckData }, Violation[]> = {
  name: 'policy',
  run: (spec, { inputs, access }, lookup) =>
    evaluatePolicy(spec, inputs, access && checkFrom(access, lookup)),
};

/** `inputs` are the CEL variables as JSON. An error counts as a violation unless `failurePolicy` is Ignore. */
export function violationsOf(spec: Spec, inputs: Inputs, access?: Check): Violation[] {
  const data = access && { user: access.user, target: access.target };
  return runTask(POLICY_TASK, spec, { inputs, access: data }, access && lookupFor(access));
}

function evaluatePolicy(spec: Spec, inputs: Inputs, access: Check | undefined): Violation[] {
  const violations: Violation[] = [];
  const onError = (message: string) => spec.failurePolicy === 'Ignore' || violations.push({ message });
  const findings = new Findings();
  withinBudget(OBJECT_BUDGET, 'spec', findings, () => {
    const evaluate = evaluator(spec, inputs, access);
    const conditions = (spec.matchConditions ?? []).map(({ expression }) => outcomeOf(expression, evaluate));
    if (conditions.includes(false)) return;
    const error = conditions.find((outcome) => typeof outcome === 'string');
    if (error) return void onError(error);
    for (const validation of spec.validations ?? []) {
      const outcome = outcomeOf(validation.expression, evaluate);
      if (typeof outcome === 'string') onError(outcome);
      else if (!outcome)
        violations.push({ reason: validation.reason, message: messageOf(validation, evaluate) });
    }
  });
  if (!findings.clean) onError(causesText(findings.causes));
  return violations.map((one) => ({ ...one, message: one.message.slice(0, MAX_MESSAGE) }));
}

/** A variable that fails to evaluate stays undefined, so only the expressions that read it fail. */
function evaluator(spec: Spec, inputs: Inputs, access?: Check): Evaluate {
  const programs = compiled.get(spec) ?? new Map<string, Program>();
  compiled.set(spec, programs);
  const variables = new Map<string, unknown>();
  const values = Object.entries(inputs).map(([name, value]) => [name, celValue(value)]);
  const scope = { ...Object.fromEntries(values), variables, authorizer: access && authorizer.of(access) };
  const evaluate: Evaluate = (expression) => {
    if (!programs.has(expression))
      programs.set(
        expression,
        withoutCharge(() => compilePolicyExpression(expression)),
      );
    return programs.get(expression)!.run(scope);
  };
  for (const { name, expression } of spec.variables ?? []) {
    const value = attempt(expression, evaluate);
    if (!(value instanceof Error)) variables.set(name, value);
  }
  return evaluate;
}

function attempt(expression: string, evaluate: Evaluate): unknown {
  try {
    return evaluate(expression);
  } catch (error) {
    return new Error((error as Error).message);
  }
}

/** Returns the boolean result, or an error message. */
function outcomeOf(expression: string, evaluate: Evaluate): boolean | string {
  const result = attempt(expression, evaluate);
  if (typeof result === 'boolean') return result;
  const reason = result instanceof Error ? result.message : 'must evaluate to bool';
  return `expression '${expression}' resulted in error: ${reason}`;
}

function messageOf({ expression, message, messageExpression }: Validation, evaluate: Evaluate): string {
  const computed = messageExpression && attempt(messageExpression, evaluate);
  const text = typeof computed === 'string' && !computed.includes('\n') ? computed.trim() : '';
  return text || message?.trim() || `failed expression: ${expression.trim()}`;
}
