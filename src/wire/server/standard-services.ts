/**
 * The standard gRPC health and reflection services. Each library is loaded on its first call, because loading
 * them takes longer than the rest of a server's startup, and most servers never get such a call.
 */
import type { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import { fileURLToPath } from 'node:url';
import type { MethodDefinition, Server, UntypedHandleCall } from '@grpc/grpc-js';
import type { ReflectionService } from '@grpc/reflection';
import type { HealthImplementation } from 'grpc-health-check';
import type { RingkeepError } from '../../common/errors.ts';
import { checkRequestSize, checkWellFormed, type Layout } from '../codecs/index.ts';
import { toFailure } from '../protocol/index.ts';
import { type CallOrigin, type ServerContext, whenAdmitted } from './context.ts';
import { fileDescriptors } from './descriptors.ts';
import { toStatus } from './unary.ts';

const load = createRequire(import.meta.url);

/**
 * Absolute path of the protobuf schema. Its path relative to this file is the same in the sources, in dist
 * and in the published package.
 */
export const PROTO_PATH = fileURLToPath(new URL('../../../proto/ringkeep.proto', import.meta.url));

/** The schemas of the health and reflection services, in the packages that implement them. */
const STANDARD_SCHEMAS = [
  'grpc-health-check/proto/health/v1/health.proto',
  '@grpc/reflection/build/proto/grpc/reflection/v1/reflection.proto',
  '@grpc/reflection/build/proto/grpc/reflection/v1alpha/reflection.proto',
];

/**
 * The following constants list the field numbers and types of the requests in health.proto and
 * reflection.proto. Requests are checked against them, because the decoders of the health and reflection
 * libraries accept malformed messages.
 */
const STRING = { type: 'string' } as const;
const HEALTH_CHECK_REQUEST: Layout = { 1: STRING };
const EXTENSION_REQUEST: Layout = { 1: STRING, 2: { type: 'int32' } };
const REFLECTION_REQUEST: Layout = {
  1: STRING,
  3: STRING,
  4: STRING,
  5: { type: EXTENSION_REQUEST },
  6: STRING,
  7: STRING,
};

/** For each gRPC method path, the kind of call (unary or streaming) and the field types of its request. */
type Calls = Readonly<Record<string, readonly [type: string, request: Layout]>>;

const HEALTH: Calls = {
  '/grpc.health.v1.Health/Check': ['unary', HEALTH_CHECK_REQUEST],
  '/grpc.health.v1.Health/List': ['unary', {}],
  '/grpc.health.v1.Health/Watch': ['serverStream', HEALTH_CHECK_REQUEST],
};
const REFLECTION: Calls = {
  '/grpc.reflection.v1.ServerReflection/ServerReflectionInfo': ['bidi', REFLECTION_REQUEST],
  '/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo': ['bidi', REFLECTION_REQUEST],
};

type Add = (server: Pick<Server, 'addService'>) => void;
type Method = MethodDefinition<unknown, unknown> & { readonly handle: UntypedHandleCall };

function methodsOf(add: Add): Map<string, Method> {
  const methods = new Map<string, Method>();
  add({
    addService: (service, handlers) => {
      for (const [name, method] of Object.entries(service))
        methods.set(method.path, { ...method, handle: handlers[name] ?? handlers[method.originalName!]! });
    },
  });
  return methods;
}

function addLazily(server: Server, context: ServerContext, calls: Calls, add: Add): void {
  let methods: Map<string, Method> | undefined;
  for (const [path, [type, layout]] of Object.entries(calls)) {
    const method = (): Method => {
      methods ??= methodsOf(add);
      return methods.get(path)!;
    };
    server.register(
      path,
      (call: CallOrigin & EventEmitter, callback?: (error: unknown) => void) => {
        const refuse = (error: RingkeepError): void => {
          const status = toStatus(toFailure(error));
          if (callback === undefined) call.emit('error', status);
          else callback(status);
        };
        const serve = (): void => {
          if (calls === HEALTH) context.keepProbe(call);
          Reflect.apply(method().handle, undefined, [call, callback]);
        };
        whenAdmitted(context, [path.slice(path.lastIndexOf('.') + 1), call, null], serve, refuse);
      },
      (response) => method().responseSerialize(response),
      (bytes) => {
        checkWellFormed(checkRequestSize(bytes), layout);
        return method().requestDeserialize(bytes);
      },
      type,
    );
  }
}

/**
 * Creates a reflection service that lists the standard services, and the services of the method paths in
 * `served`.
 */
function createReflection(served: readonly string[]): ReflectionService {
  const library: typeof import('@grpc/reflection') = load('@grpc/reflection');
  const fileDescriptorProtos = fileDescriptors([
    PROTO_PATH,
    ...STANDARD_SCHEMAS.map((path) => load.resolve(path)),
  ]);
  const paths = [...served, ...Object.keys({ ...HEALTH, ...REFLECTION })];
  // The library reads only the descriptors of a package definition.
  const definition = { all: { fileDescriptorProtos } };
  return new library.ReflectionService(definition as never, {
    services: paths.map((path) => path.split('/')[1]!),
  });
}

export class StandardServices {
  #health: HealthImplementation | undefined;
  readonly #statuses: Record<string, 'SERVING' | 'NOT_SERVING'> = { '': 'NOT_SERVING' };

  /** `served` has the paths of the server's other methods. Reflection lists only their services. */
  constructor(server: Server, context: ServerContext, served: readonly string[]) {
    addLazily(server, context, HEALTH, (target) => {
      const library: typeof import('grpc-health-check') = load('grpc-health-check');
      this.#health = new library.HealthImplementation(this.#statuses);
      this.#health.addToServer(target);
    });
    addLazily(server, context, REFLECTION, (target) => createReflection(served).addToServer(target));
  }

  /** Sets the status that the gRPC health service reports for a name. That of the server is initially not serving. */
  setServing(serving: boolean, service = ''): void {
    const status = serving ? 'SERVING' : 'NOT_SERVING';
    if (this.#statuses[service] === status) return;
    this.#statuses[service] = status;
    this.#health?.setStatus(service, status);
  }
}
