/** The cluster's own authority, for `ringkeep certs` and for those who start secure clusters. */
export { type IssuedCertificate, initCa, issue, renew } from './ca.ts';
export { addCertsCommand } from './command.ts';
export { LOOPBACK_HOSTS, listCertificates } from './listing.ts';
