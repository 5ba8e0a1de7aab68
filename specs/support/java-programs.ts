// Runs a Java program with the official NATS client, which neither Debian nor conda-forge has. JNATS is the class path
// of that client and its dependencies. With JNATS=none, the specs leave it out.
import { condaProgram } from './conda-programs.ts';

export const hasJavaClient = process.env.JNATS !== 'none';

/** The command that runs this source file. */
export function javaCommand(source: string): string[] {
  const { JNATS } = process.env;
  if (!JNATS) throw new Error('set JNATS to the jars of io.nats:jnats and its dependencies, or to "none"');
  return [condaProgram('java'), '-XX:TieredStopAtLevel=1', '-cp', JNATS, source];
}
