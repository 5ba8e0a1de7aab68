// Validates the options of `startLab` and of the lab's methods.

import { FORWARD_PORT } from '../../../client/forward/target.ts';
import { arrayOf, fields, integer, mandatory, must, ofType, text } from '../../../schemas/options.ts';
import { VERDICT_RULES } from '../../reports/verdict.ts';
import { PROFILE_NAMES } from '../../scenarios/scenario.ts';
import { MAX_LAB_HOSTS, MAX_LAB_NODES } from '../plan.ts';
import type {
  LabCheckOptions,
  LabForwardOptions,
  LabOptions,
  LabRepeatedCheckOptions,
  LoadOptions,
} from './types.ts';

export const LAB_OPTIONS = fields<LabOptions>({
  nodes: integer(1, MAX_LAB_NODES),
  hosts: integer(1, MAX_LAB_HOSTS),
  images: arrayOf(text),
  manifests: must('a path, YAML text, an object or an array of these', (value) =>
    [value].flat().every((one) => one && ['string', 'object'].includes(typeof one) && !(one instanceof URL)),
  ),
  profile: must(PROFILE_NAMES.join(' or '), (value) => PROFILE_NAMES.some((name) => name === value)),
  ...VERDICT_RULES,
  setupTimeoutMs: integer(1),
  report: text,
  title: text,
  seed: integer(0),
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
  onProgress: ofType('function'),
});

export const LAB_FORWARD_OPTIONS = fields<LabForwardOptions>({
  port: FORWARD_PORT,
  from: must(
    'node/NAME, pod/NAME or pod/NAMESPACE/NAME',
    (value) => typeof value === 'string' && /^(node|pod(\/[\w-]+)?)\/[\w.-]+$/.test(value),
  ),
});

export const CHECK_NAME = mandatory(text);
export const CHECK_RULE = mandatory(ofType('function'));
export const LAB_CHECK_OPTIONS = fields<LabCheckOptions>({ waitMs: integer(1), timeoutMs: integer(1) });
export const LAB_REPEATED_CHECK_OPTIONS = fields<LabRepeatedCheckOptions>({
  intervalMs: integer(0),
  timeoutMs: integer(1),
});

export const WRITES_OPTIONS = fields<LoadOptions>({
  add: mandatory(ofType('function')),
  read: ofType('function'),
  maxFailed: integer(0),
  maxOutageMs: integer(1),
  name: text,
  concurrency: integer(1, 1_000),
  intervalMs: integer(0),
  timeoutMs: integer(1),
  waitMs: integer(1),
});
