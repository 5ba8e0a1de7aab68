// The values of unquoted scalars. kubectl follows neither YAML 1.1 nor 1.2: it has the booleans of 1.1 and the
// integers of Go, and it keeps timestamps and base-60 numbers as strings.

export type ScalarValue = string | boolean | null | bigint | number;

const TRUE = /^(y|Y|yes|Yes|YES|true|True|TRUE|on|On|ON)$/;
const FALSE = /^(n|N|no|No|NO|false|False|FALSE|off|Off|OFF)$/;
const NULL = /^(|~|null|Null|NULL)$/;
const INTEGER = /^([-+]?)(0x[\da-f]+|0o[0-7]+|0b[01]+|0[0-7]*|[1-9]\d*)$/i;
const FLOAT = /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i;
/** After a leading dot, underscores are allowed only between digits. */
const FRACTION = /^\.\d+(_\d+)*(e[-+]?\d+(_\d+)*)?$/i;
/** Longer text overflows a 64-bit float, and would be slow to convert. */
const MAX_NUMBER_LENGTH = 1_024;

/** Integers are bigints and floats are numbers, because they are formatted differently as keys. */
export function plainValue(text: string): ScalarValue {
  if (NULL.test(text)) return null;
  if (TRUE.test(text)) return true;
  if (FALSE.test(text)) return false;
  if (!/^[-+.\d]/.test(text) || text.length > MAX_NUMBER_LENGTH) return text;
  if (/^\.(nan|NaN|NAN)$/.test(text)) return Number.NaN;
  if (/^[-+]?\.(inf|Inf|INF)$/.test(text)) return text.startsWith('-') ? -Infinity : Infinity;
  if (text.startsWith('.') && !FRACTION.test(text)) return text;
  const digits = text.replaceAll('_', '');
  const isFloat = FLOAT.test(digits) && Number.isFinite(Number(digits));
  return integerOf(digits) ?? (isFloat ? Number(digits) : text);
}

function integerOf(text: string): bigint | undefined {
  const [, sign, digits] = INTEGER.exec(text.replace(/^0b([-+])/, '$10b')) ?? [];
  if (digits === undefined) return undefined;
  const size = BigInt(digits.replace(/^0(?=\d)/, '0o'));
  if (sign === '-') return size <= 2n ** 63n ? -size : undefined;
  return size < 2n ** (sign === '+' ? 63n : 64n) ? size : undefined;
}

/** Formats a key as a JSON string. kubectl prints a float key with the fewest digits that identify it in 32 bits. */
export function keyText(key: Exclude<ScalarValue, null>): string {
  if (typeof key !== 'number') return String(key);
  const single = Math.fround(key);
  if (Number.isNaN(single)) return '.nan';
  if (!Number.isFinite(single)) return single < 0 ? '-.inf' : '.inf';
  if (Object.is(single, -0)) return '-0';
  let digits = 0;
  while (Math.fround(Number(single.toExponential(digits))) !== single) digits += 1;
  const text = single.toExponential(digits);
  const exponent = Number(text.split('e')[1]);
  return exponent < -4 || exponent >= 6 ? text.replace(/(?<=e[-+])\d$/, '0$&') : String(Number(text));
}
