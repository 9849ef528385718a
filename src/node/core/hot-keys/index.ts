/** Finds the keys that are asked for most (finder.ts), and spreads them over nodes as copies or sub-counters (salting.ts). */
export { HotKeyFinder } from './finder.ts';
export { relayRequest, relayTargetOfReply } from './relay.ts';
export { SaltPolicy } from './salt-policy.ts';
export { Salting } from './salting.ts';
