/** The gateway serves the HTTP API and the console. It keeps no state, and reaches the cluster through the SDK. */
export { type RunningGateway, startGateway } from './gateway.ts';
export type { GatewayOptions } from './options.ts';
export type {
  LoadSettings,
  LoadState,
  PlaygroundAction,
  PlaygroundLogin,
  PlaygroundNode,
  PlaygroundReply,
  PlaygroundRequest,
  PlaygroundResult,
  PlaygroundState,
} from './schemas/index.ts';
