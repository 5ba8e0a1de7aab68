// Lets a built release write its archive: `node specs/support/typescript-hook.cjs ./released-states/make-main.ts VERSION CHECKOUT`.
import { resolve } from 'node:path';
import { Codec } from '@nats-io/nkeys/lib/codec.js';
import { type IsolatedMachine, MIRROR } from '../isolated-machine.ts';
import { archiveOf, askStream, homeOf, startStateMachine } from './states.ts';

const [version, checkout] = process.argv.slice(-2) as [string, string];
const minor = Number(version.split('.')[1]);
const home = homeOf(version);
const directory = `${home}/dev`;

const podSpec = (script: string) => `automountServiceAccountToken: false, terminationGracePeriodSeconds: 1,
  containers: [{name: main, image: busybox, command: [sh, -c, '${script}'], volumeMounts: [{name: data, mountPath: /data}]}],
  volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]`;
const OBJECTS = `
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {user: ada}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}
---
{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}
---
{apiVersion: v1, kind: Pod, metadata: {name: once}, spec: {restartPolicy: Never, ${podSpec('echo written >> /data/note')}}}
---
{apiVersion: apps/v1, kind: Deployment, metadata: {name: db}, spec: {selector: {matchLabels: {app: db}},
  template: {metadata: {labels: {app: db}}, spec: {${podSpec('exec sleep 86400')}}}}}`;
const DEFAULT_CLASS = `{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: troupe.dev/local-path,
  volumeBindingMode: WaitForFirstConsumer,
  metadata: {name: local-path, annotations: {storageclass.kubernetes.io/is-default-class: 'true'}}}`;
const STREAM = `{apiVersion: jetstream.troupe.dev/v1, kind: NatsStream, metadata: {name: orders},
  spec: {name: ORDERS, subjects: [orders]}}`;
const FLAGS = `--node n1 --registry-mirror _default=${MIRROR} --pod-max-pids 500 '--eviction-hard=memory.available<50Mi'`;
const SCHEDULE = `--backup-interval 400000h --backup-retention 1 --backup-directory ${home}/backups`;

/** Each start issues the keys again from the seeds, and containerd pulls the images again. */
const OMITTED = '*.log *.pid *.creds *.key kubeconfig containerd/root containerd/state';

/** A seed that repeats one byte is no secret. */
const seed = (prefix: number, byte: number): string =>
  Buffer.from(Codec.encodeSeed(prefix, Buffer.alloc(32, byte))).toString();
const SEEDS = { operator: seed(112, 0), system: seed(0, 1), account: seed(0, 2), signer: seed(0, 3) };

async function write(machine: IsolatedMachine): Promise<void> {
  await machine.run(
    `cat > release; chmod +x release; printf '%032d\\n' 1 > id; mount --bind id /etc/machine-id`,
    `#!/bin/sh\nexec unshare --uts sh -c 'hostname n1; exec "$@"' sh '${process.execPath}' '${resolve(checkout)}/dist/bin/main.js' "$@"`,
  );
  // In a container that shares the computer's network, a directory gets an ID.
  if (minor === 10)
    await machine.run(
      'touch /run/.containerenv; mount -t tmpfs tmpfs /proc/sys/net/core; touch /proc/sys/net/core/netdev_max_backlog',
    );
  await machine.run(
    `umask 077; mkdir -p ${directory}/nats; cat > ${directory}/nats/trust.json`,
    JSON.stringify(SEEDS),
  );
  const up = `./release up --detach --wait 200s --directory ${directory} ${FLAGS}`;
  const schedule = minor === 1 ? '' : SCHEDULE;
  const stop = `./release ${minor === 1 ? 'down --keep-data' : 'stop'} --directory ${directory}`;
  const client = `./release --context-file ${directory}/context.json`;
  const isReady = `${client} get pod once | grep Completed && ${client} get deployment db | grep 1/1`;
  await machine.run(`${up} ${schedule}`);
  if (minor === 1) await machine.run(`${client} apply -f -`, DEFAULT_CLASS);
  await machine.run(`${client} apply -f -`, OBJECTS);
  await machine.eventually(isReady);
  if (minor > 1) {
    await machine.run(`${client} apply -f -`, STREAM);
    await machine.eventually(`${client} get natsstream orders -o json | grep '"status": "True"'`);
    await askStream(machine, './release', directory, ['orders', 'orders', 'orders']);
    await machine.run(`./release credential create seats --kind seats.actors.troupe.dev --nats seats --directory ${directory}
      grep -h '^eyJ' seats/*.creds > ${home}/service.jwt`);
    // The first backup comes a minute after the start, and must have everything.
    await machine.run(`test ! -e ${home}/backups/*.backup`);
    await machine.eventually(`grep 'saved a backup' ${directory}/up.log`);
  }
  await machine.run(`mkdir ${home}/objects
    for kind in secrets services pvc pv deployments pods; do ${client} get $kind -o json > ${home}/objects/$kind.json; done`);
  await machine.run(stop);
  const excluded = OMITTED.split(' ').map((name) => `--exclude='${name}'`);
  await machine.run(
    `cd ${home}; tar -czf '${archiveOf(version)}' --owner=0 --group=0 ${excluded.join(' ')} *`,
  );
}

void startStateMachine().then((machine) =>
  write(machine).finally(async () => {
    await machine.attempt(`troupe down --yes --volumes --grace-period 0 --directory ${directory}`);
    await machine.remove();
  }),
);
