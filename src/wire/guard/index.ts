/** What makes a node or a router secure: its certificate, who calls, what that one may, how much of it, and the record of it all. */
export { ClusterGuard, securityOf } from './guard.ts';
export { exposeSecurity } from './metrics.ts';
export { AccessOrders } from './orders.ts';
export { filesOf, type SecurityOptions } from './own-certificate.ts';
