// Loads x509.ts after the polyfill that its library needs. The types of x509.ts are shipped, and users' compilers
// could not resolve this import there.
import 'reflect-metadata';

export { signCertificate } from './x509.ts';
