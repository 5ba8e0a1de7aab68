// Parses a taint that is written as `key=value:Effect`, with kubectl's messages.
import { labelValueErrors, qualifiedNameErrors } from '../../../schemas/names.ts';
import { UsageError } from '../../usage-error.ts';

const EFFECTS: readonly string[] = ['NoSchedule', 'PreferNoSchedule', 'NoExecute'];

export function parseTaint(text: string): { key: string; value: string; effect: string | undefined } {
  const [pair = '', effect, ...more] = text.split(':');
  const [key = '', value = '', ...rest] = pair.split('=');
  if (more.length > 0 || rest.length > 0 || key === '') throw new UsageError(`invalid taint spec: ${text}`);
  if (effect !== undefined && !EFFECTS.includes(effect)) {
    throw new UsageError(`invalid taint effect: ${effect}, unsupported taint effect`);
  }
  const errors = [...qualifiedNameErrors(key), ...(value === '' ? [] : labelValueErrors(value))];
  if (errors.length > 0) throw new UsageError(`invalid taint spec: ${text}, ${errors.join('; ')}`);
  return { key, value, effect };
}
