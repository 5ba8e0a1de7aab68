// The command that `troupe member invite` prints, under systemd. Both members run on the one machine, with simulated
// containers, and only the second has a unit. The tests depend on their order.
import {
  EMULATED_MS,
  type EmulatedMachine,
  GUEST_ADDRESS,
  NODE_PROCESS,
  startEmulatedMachine,
} from '../support/emulated-machine.ts';

jest.setTimeout(EMULATED_MS);

const UNIT = '/etc/systemd/system/troupe.service';
const FIRST = '--directory /var/lib/first';
const FLAGS = '--runtime simulated --wait 10m';
const PROGRAMS = ['nats-server', NODE_PROCESS, NODE_PROCESS, NODE_PROCESS].sort();
const UNIT_STATE = 'systemctl is-enabled troupe; systemctl is-active troupe';

let machine: EmulatedMachine;
let join: string;

async function startFirst() {
  await machine.run(`troupe up --detach --node first --listen ${GUEST_ADDRESS} ${FIRST} ${FLAGS}`);
  const printed = await machine.run(`troupe member invite --uses 1 ${FIRST} 2> /dev/null`);
  join = `${printed} --node second ${FLAGS}`;
}

async function expectHealthyMembers() {
  const table = await machine.run(`until troupe member list -o json ${FIRST} > /run/members 2> /dev/null
    do sleep 5; done; cat /run/members`);
  expect(JSON.parse(table).members).toMatchObject([
    { name: 'first', status: 'Healthy' },
    { name: 'second', status: 'Healthy' },
  ]);
}

async function programsOfUnit() {
  const programs = await machine.run(`cd /sys/fs/cgroup/system.slice/troupe.service
    for pid in $(cat cgroup.procs); do cat /proc/$pid/comm; done`);
  return programs.split('\n').sort();
}

beforeAll(async () => {
  machine = await startEmulatedMachine();
  await startFirst();
});

afterAll(() => machine?.remove());

test('a unit that Troupe did not install is kept, and the token is not used', async () => {
  await machine.run(`echo '# mine' > ${UNIT}`);
  await expect(machine.run(join)).rejects.toThrow(`${UNIT} exists`);
  expect(await machine.run(`cat ${UNIT}; rm ${UNIT}; ls /var/lib/troupe 2> /dev/null || true`)).toBe(
    '# mine',
  );
});

test('the printed command starts a member whose processes all belong to one unit', async () => {
  expect(await machine.run(join)).toContain('cluster "dev" is up');
  expect(await machine.run(UNIT_STATE)).toBe('enabled\nactive');
  expect(await programsOfUnit()).toEqual(PROGRAMS);
});

test('after a power cut, the member starts by itself', async () => {
  await machine.cutPower();
  await machine.boot();
  // Two members need each other for a quorum.
  await machine.run(`troupe up --detach ${FIRST} ${FLAGS}`);
  await expectHealthyMembers();
});

test('stop and up go through the unit, and down removes it', async () => {
  expect(await machine.run(`troupe stop > /dev/null 2>&1; ${UNIT_STATE} || true`)).toBe('enabled\ninactive');
  await machine.run('troupe up --detach --wait 10m');
  expect(await machine.run(UNIT_STATE)).toBe('enabled\nactive');
  await machine.run(`troupe down --yes ${FIRST}; test -e ${UNIT}; troupe down --yes`);
  expect(await machine.run("find /etc/systemd/system /var/lib/troupe -path '*troupe?*'")).toBe('');
});

test("the printed command makes a node a member inside the user's own unit", async () => {
  await startFirst();
  await machine.run(`troupe token create ${FIRST} > /run/join.token
    troupe node join --token-file /run/join.token --name second ${FLAGS}
    troupe systemd-unit > ${UNIT}; systemctl enable --now troupe`);
  const unit = () => machine.run(`cat ${UNIT}; systemctl show --property=MainPID troupe`);
  const before = await unit();
  await machine.run(join);
  await expectHealthyMembers();
  expect(await unit()).toBe(before);
  expect(await programsOfUnit()).toEqual(PROGRAMS);
  await machine.run('systemctl restart troupe; troupe up --detach --wait 10m');
  await expectHealthyMembers();
  expect(await programsOfUnit()).toEqual(PROGRAMS);
});
