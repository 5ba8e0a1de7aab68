// The version of Troupe that the CLI, the API and the nodes report. A spec checks that it matches package.json.
export const VERSION = '0.6.0-dev';
