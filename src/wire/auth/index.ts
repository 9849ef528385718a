/** What makes a node or a router secure: its certificate, who calls, what that one may, how much of it, and the record of it all. */

export { AccessService } from './access-service.ts';
export { ClusterGuard, securityStatus } from './guard.ts';
export { exposeSecurity } from './metrics.ts';
export { resolveCertificateFiles, type SecurityOptions } from './own-certificate.ts';
