/**
 * Exports the cluster's own certificate authority (CA), for `ringkeep certs` and for code that starts secure
 * clusters.
 */
export { ETCD_MEMBER_NAME, type IssuedCertificate, initCa, issue, renew, writeRevocationList } from './ca.ts';
export { LOOPBACK_HOSTS, listCertificates } from './listing.ts';
