// Loaded into an agent before its own program: kills it with -9 after each step that it takes for a persistent volume, the
// first time that it takes it: a program that has ended, a file that is there or gone, an answer of the volume's actor. The
// file $STEPS holds those steps. Each agent begins by noting there what the machine has twice of a volume.
const childProcess = require('node:child_process');
const { appendFileSync, existsSync, readdirSync, readFileSync } = require('node:fs');
const files = require('node:fs/promises');
const { syncBuiltinESMExports } = require('node:module');
const { callbackify } = require('node:util');

const STEPS = process.env.STEPS;
const PROGRAMS = ['mkfs.ext4', 'losetup', 'e2fsck', 'mount', 'umount', 'rm'];
/** What a path is to a volume: its image, its mounts, the folder of its pod, and the agent's own note of it. */
const PLACES = [
  [/\/loop\/\.gone-/, 'removed image'],
  [/\/loop\/pvc-/, 'image'],
  [/\/staged\/pvc-/, 'staged'],
  [/\/claims\/pvc-/, 'name of the claim'],
  [/\/claims\/[^/]+\/./, 'claims'],
  [/\/claims\/[^/]+$/, 'folder'],
  [/\/storage\/pvc-/, 'note'],
];

const placeOf = (path) => PLACES.find(([pattern]) => pattern.test(path))?.[1];

function taken(step) {
  if (readFileSync(STEPS, 'utf8').split('\n').includes(step)) return;
  appendFileSync(STEPS, `${step}\n`);
  process.kill(process.pid, 'SIGKILL');
}

function done(what, path) {
  const place = placeOf(path);
  if (place) taken(`${what} ${place}`);
}

const { execFile } = childProcess;
childProcess.execFile = (program, args, options, answer) => {
  const path = args.findLast((word) => word.startsWith('/'));
  // An incomplete image is removed before each attempt.
  const isStep = program === 'rm' ? existsSync(path) && !path.endsWith('.new') : PROGRAMS.includes(program);
  return execFile(program, args, options, (...result) => {
    if (isStep) done(program, path);
    answer(...result);
  });
};

// A lab's disk is a loop device, on which a child process makes the calls for volumes.
const { spawn } = childProcess;
childProcess.spawn = (...words) => {
  const child = spawn(...words);
  const send = child.send?.bind(child);
  if (!send) return child;
  const calls = new Map();
  child.send = (call, ...rest) => {
    if (['mkdir', 'rmdir', 'rename'].includes(call.name)) calls.set(call.id, call);
    return send(call, ...rest);
  };
  return child.on('message', ({ id, error }) => {
    const call = calls.get(id);
    if (call && !error) done(call.name, call.args[call.name === 'rename' ? 1 : 0]);
  });
};

const { mkdir, rename, rm, rmdir, unlink } = files;
files.mkdir = async (path, options) => {
  await mkdir(path, options);
  done('mkdir', path);
};
files.rmdir = async (path) => {
  await rmdir(path);
  done('rmdir', path);
};
files.rename = async (from, to) => {
  const isNote = placeOf(to) === 'note';
  const uses = isNote ? JSON.parse(readFileSync(from, 'utf8')).uses : [];
  const has = (word) => uses.some((use) => use[word]);
  const word = has('isOver') ? 'over' : has('isGranted') ? 'granted' : 'asked';
  // What is about to be written down was heard.
  if (word === 'granted') taken('volume.attach');
  await rename(from, to);
  done(isNote ? `write ${word}` : 'rename', to);
};
const removing = (remove) => async (path, options) => {
  const isThere = existsSync(path);
  if (isThere && placeOf(path) === 'note') taken('volume.detach');
  await remove(path, options);
  // An incomplete image is removed before the next attempt.
  if (isThere && !path.endsWith('.new')) done('rm', path);
};
files.rm = removing(rm);
files.unlink = removing(unlink);
// The agent uses the callback API for paths that a user can choose.
require('node:fs').rename = callbackify(files.rename);
syncBuiltinESMExports();

/** The file behind a loop device, if it is one that is taken. */
function imageOf(device) {
  try {
    return readFileSync(`/sys/block/${device}/loop/backing_file`, 'utf8').trim();
  } catch {
    return undefined;
  }
}

/** Devices that are mounted for two pods, and images for which two devices are taken. */
function twice() {
  const mounts = readFileSync('/proc/self/mountinfo', 'utf8').split('\n');
  const users = mounts
    .map((line) => line.split(' '))
    .filter(([, , , , point]) => placeOf(point) === 'claims');
  // The table may list a mount once for each that it lies on.
  const points = new Map(users.map(([, , device, , point]) => [point, device]));
  const images = readdirSync('/sys/block')
    .map(imageOf)
    .filter((image) => placeOf(image) === 'image');
  return [...points.values(), ...images].filter((one, index, all) => all.indexOf(one) < index);
}

for (const one of twice()) appendFileSync(STEPS, `twice: ${one}\n`);
