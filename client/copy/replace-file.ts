// Replaces a file in a container atomically: a shell there writes a temporary file beside it, and renames that.
import { randomBytes } from 'node:crypto';
import { posix } from 'node:path';
import { TroupeError } from '../../schemas/errors.ts';
import { asOperand } from '../../schemas/protocols/command-setup.ts';
import { type Remote, sendTo } from './transfer.ts';

const PROGRAMS = ['chmod', 'dd', 'mv', 'rm', 'stat'];
/** The script exits with this code plus the index of a missing program. */
const MISSING = 100;

// A broken stream looks like the end of the input, so only the size shows that the content is whole.
const SCRIPT = `file=$1 new=$2 size=$3 mode=$4
${PROGRAMS.map((name, index) => `command -v ${name} >/dev/null || exit ${MISSING + index}`).join('\n')}
fail() { echo "$1" >&2; exit 1; }
trap 'rm -f "$new"' EXIT
trap 'exit 1' HUP INT PIPE TERM
umask 077
dd of="$new" bs=65536 conv=fsync status=none
[ "$(stat -c %s "$new")" = "$size" ] || fail 'the content is incomplete'
[ ! -d "$file" ] || fail 'Is a directory'
if [ -f "$file" ]; then
  old=$(stat -Lc %a "$file")
  chmod "\${mode:-$(printf %o $((0$old & 0777)))}" "$new"
  chown "$(stat -Lc %u:%g "$file")" "$new" 2>/dev/null || :
else
  chmod "\${mode:-644}" "$new"
fi
mv -f "$new" "$file"
trap - EXIT`;

/** Without `mode`, an existing file keeps its permissions. Resolves to the exit code of the shell. */
export async function replaceFile(remote: Remote, bytes: Uint8Array, mode?: number): Promise<number> {
  const file = asOperand(remote.path);
  const temporary = `${posix.dirname(file)}/.troupe-${randomBytes(8).toString('hex')}`;
  const operands = [file, temporary, String(bytes.length), mode?.toString(8) ?? ''];
  const code = await sendTo(remote, ['sh', '-ec', SCRIPT, 'sh', ...operands], [bytes]);
  const program = PROGRAMS[code - MISSING];
  if (!program) return code;
  const message = `there is no '${program}' in the container, and an atomic ${remote.operation} needs it`;
  throw new TroupeError('UNSUPPORTED', message, { details: { program } });
}
