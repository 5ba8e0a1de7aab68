// Applies `fieldValidation` to repeated keys. Only the gateway sees them, because it decodes such a body for the host.
import { TroupeError } from '../../schemas/errors.ts';
import { decodeObject, unknownFieldText } from '../../schemas/validate.ts';
import { decodeBody } from './decode.ts';

const MAX_LISTED = 20;

interface BodyOptions {
  readonly method: string;
  readonly type: string | undefined;
  readonly fieldValidation: string | null;
}

/** Errors: those of {@link decodeBody}, and `BAD_REQUEST` for a repeated key under `Strict`. */
export function decodeChecked(
  bytes: Uint8Array,
  { method, type, fieldValidation }: BodyOptions,
): { value: unknown; warnings: string[] } {
  if (fieldValidation === 'Ignore') return { value: decodeBody(bytes, type), warnings: [] };
  const found: string[] = [];
  const value = decodeBody(bytes, type, (message) => found.push(message));
  const warnings = found.slice(0, MAX_LISTED);
  if (fieldValidation !== 'Strict' || warnings.length === 0) return { value, warnings };
  // Kubernetes reports the unknown fields of an object in the same error.
  const decoded = method === 'PATCH' ? undefined : decodeObject(value, { strict: false });
  const unknown =
    decoded?._tag === 'Right'
      ? decoded.right.findings.unknown.map((field) => unknownFieldText(decoded.right.kind, field))
      : [];
  const problems = [...unknown, ...warnings];
  throw new TroupeError('BAD_REQUEST', `strict decoding error: ${problems.join(', ')}`);
}
