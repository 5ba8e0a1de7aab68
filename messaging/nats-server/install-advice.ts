// Says how to install nats-server or get a newer one.

export const RELEASES = 'https://github.com/nats-io/nats-server/releases';
export const DOWNLOAD = `download it from ${RELEASES}`;
export const INSTALL_ADVICE = `run "troupe doctor --fix" (with npx in a project), or ${DOWNLOAD}`;
