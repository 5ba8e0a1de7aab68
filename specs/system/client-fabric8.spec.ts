// fabric8, the client of Spark and of most Java operators, on a real node. It watches over WebSockets, and parses the
// kubeconfig's key itself.
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { describeClient } from '../support/clients/client-contract.ts';
import { condaProgram } from '../support/conda-programs.ts';

jest.setTimeout(180_000);

/** fabric8 and its dependencies. Bouncy Castle is not among them, so only Java itself can read the key. */
const LIBRARIES =
  /^(kubernetes-|vertx-|netty-|jackson-(annotations|core|data)|snakeyaml|zjsonpatch|slf4j-api|commons-(codec|compress|io|lang3))/;
const CHEAP_START = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC'];

const jars = condaProgram('fabric8');
const classPath = readdirSync(jars)
  .filter((name) => LIBRARIES.test(name))
  .map((name) => join(jars, name));
const source = join(__dirname, '../support/clients/Fabric8Client.java');

describeClient([condaProgram('java'), ...CHEAP_START, '--class-path', classPath.join(':'), source]);
