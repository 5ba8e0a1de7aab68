// Where the demo gets its images. It runs on an isolated machine, whose loopback has the names of the public registries.
import { resolve } from 'node:path';
import { buildDebianImages } from '../../lab/registry/mirror.ts';
import { expectDemoSteps } from '../support/demo.ts';
import { type IsolatedMachine, startIsolatedMachine } from '../support/isolated-machine.ts';
import { MAIN } from '../support/real-cluster.ts';

const HOSTS = ['registry-1.docker.io', 'registry.k8s.io'];
let machine: IsolatedMachine;

beforeAll(async () => {
  machine = await startIsolatedMachine();
  // Fills the cache, since the machine cannot download packages.
  await buildDebianImages(machine.directory, {});
  await machine.run(`ip link add eth0 type veth peer name far; ip link set far up; ip link set eth0 up
    ip address add 192.168.50.10/24 dev eth0; ip route add default dev eth0
    [ ! -d /proc/sys/net/bridge ] || echo 0 > /proc/sys/net/bridge/bridge-nf-call-iptables
    echo '127.0.0.1 localhost ${HOSTS.join(' ')}' > hosts; mount --bind hosts /etc/hosts
    mount --bind /dev/null "$(command -v docker-registry)"
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out cert.pem \\
      -subj /CN=registry -addext subjectAltName=${HOSTS.map((host) => `DNS:${host}`).join()}
    '${process.execPath}' '${resolve('specs/support/failing-registry.mjs')}' '${resolve('dist')}' >registry.log 2>&1 &`);
  await machine.eventually('cat registry.log listening');
}, 300_000);

afterAll(() => machine?.remove());

test.each([
  ['works', 'none', /^images come from the public registry$/m],
  ['refuses', '403', /^nginx cannot be pulled \(.*403 Forbidden.*\): images are built/m],
  ['limits the rate', '429', /^nginx cannot be pulled \(.*429 Too Many Requests.*\): images are built/m],
  ['stalls', 'stall', /^nginx cannot be pulled \(.*no progress for 8s\): images are built/m],
])(
  'the demo passes with br_netfilter turned off and without docker-registry if the registry %s',
  async (_, fault, line) => {
    const output = await machine.run(`echo ${fault} > fault
    env -i PATH="$PATH" TMPDIR=$PWD SSL_CERT_FILE=$PWD/cert.pem NODE_EXTRA_CA_CERTS=$PWD/cert.pem \\
      '${process.execPath}' '${MAIN}' demo`);
    expect(output).toMatch(line);
    expectDemoSteps(output.replace(/^changed by another program.*\n/gm, ''), 'real');
  },
  250_000,
);
