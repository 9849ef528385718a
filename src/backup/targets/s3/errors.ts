/**
 * Translates the errors of S3 requests into advice for the operator.
 * INVARIANT: no message of a server or library is quoted, because it may repeat a signed request or a secret. Only
 * error codes, HTTP statuses and region names are.
 */
import { messageWithoutCode, RingkeepError } from '../../../common/errors.ts';
import type { Problem } from '../requests.ts';

/** The fields that errors of the AWS SDK and of Node.js may have. */
interface SdkError {
  readonly name?: string;
  readonly code?: string;
  readonly Region?: string;
  readonly $metadata?: { readonly httpStatusCode?: number };
  readonly $response?: { readonly headers?: Readonly<Record<string, string>> };
}

const BY_S3_CODE: readonly (readonly [RegExp, Problem['code'], string])[] = [
  [/^NoSuchBucket$/, 'INVALID_ARGUMENT', 'the bucket does not exist; check its name, or create it'],
  [/^InvalidBucketName$/, 'INVALID_ARGUMENT', 'the server does not accept the name of the bucket'],
  [
    /^InvalidAccessKeyId$/,
    'UNAUTHENTICATED',
    'the server does not know the access key id; check it and the endpoint',
  ],
  [
    /^SignatureDoesNotMatch$/,
    'UNAUTHENTICATED',
    'the secret access key is wrong, or a proxy changes the requests',
  ],
  [
    /^(Expired|Invalid)(Identity)?Token(Id|Exception)?$|^TokenRefreshRequired$/,
    'UNAUTHENTICATED',
    'the token of the credentials is invalid or has expired; renew it',
  ],
  [
    /^RequestTimeTooSkewed$/,
    'UNAUTHENTICATED',
    "this machine's clock is too far from the server's; synchronize the clocks",
  ],
  [
    /^(AccessDenied|AllAccessDisabled|Forbidden)/,
    'PERMISSION_DENIED',
    'access is denied; docs/operate/backup-s3.md lists the permissions that are needed',
  ],
  [
    /StorageFull$|QuotaExceeded$/,
    'DISK_FULL',
    'the storage or its quota is full; add space or prune old backups',
  ],
  [
    /^InvalidObjectState$/,
    'INVALID_ARGUMENT',
    'the object is in an archive storage class; restore it in S3 first',
  ],
  [
    /^(BadDigest|XAmzContentSHA256Mismatch|IncompleteBody)$/,
    'UNAVAILABLE',
    'the upload was damaged on its way',
  ],
  [/^(RequestTimeout|OperationAborted|Throttling)/, 'UNAVAILABLE', 'the server asks to try again'],
];
const WRONG_REGION =
  /^(PermanentRedirect|AuthorizationHeaderMalformed|InvalidRegion|IllegalLocationConstraint)/;
const UNTRUSTED = /CERT|^UNABLE_TO_|^INVALID_CA$/;
const NETWORK_REASONS: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'the server refused the connection',
  ECONNRESET: 'the connection was cut',
  EPIPE: 'the connection was cut',
  ENOTFOUND: 'the host name of the server is unknown; check the endpoint and the region',
};

/** Returns `text` if it has the form of an error code or a region, and otherwise undefined. */
function asIdentifier(text: unknown): string | undefined {
  return typeof text === 'string' && /^[\w.-]{1,64}$/.test(text) ? text : undefined;
}

function explainConnection(code: string): Problem {
  if (UNTRUSTED.test(code))
    return {
      code: 'TLS_FAILED',
      reason: `the certificate of the server is not trusted (${code}); check the host name, or give its CA with --s3-ca`,
    };
  if (code === 'EPROTO' || code === 'ERR_SSL_WRONG_VERSION_NUMBER')
    return {
      code: 'TLS_FAILED',
      reason: 'the TLS handshake failed; check whether the endpoint uses http://',
    };
  if (code === 'ERR_INVALID_CHAR')
    return {
      code: 'UNAUTHENTICATED',
      reason: 'the credentials contain a line break or another invalid character',
    };
  return { code: 'UNAVAILABLE', reason: `${NETWORK_REASONS[code] ?? 'the connection failed'} (${code})` };
}

function explainResponse(error: SdkError, status: number): Problem {
  const name = asIdentifier(error.name) ?? 'Unknown';
  const details = `(HTTP ${status}, ${name})`;
  if (status === 301 || WRONG_REGION.test(name)) {
    const region = asIdentifier(error.$response?.headers?.['x-amz-bucket-region'] ?? error.Region);
    const reason = `the bucket is in another region; set --s3-region ${region ?? 'to its region'} ${details}`;
    return { code: 'INVALID_ARGUMENT', reason };
  }
  const known = BY_S3_CODE.find(([pattern]) => pattern.test(name));
  if (known !== undefined) return { code: known[1], reason: `${known[2]} ${details}` };
  if (status < 300) return { code: 'UNAVAILABLE', reason: `the response is malformed ${details}` };
  if ((status >= 500 && status !== 501) || [307, 408, 429].includes(status))
    return { code: 'UNAVAILABLE', reason: `the server is failing or busy ${details}` };
  const code = status === 401 || status === 403 ? 'PERMISSION_DENIED' : 'INVALID_ARGUMENT';
  return {
    code,
    reason: `the server refused the request; check that the endpoint is that of its S3 API ${details}`,
  };
}

/** Returns why a request to S3, or for credentials, failed. */
export function explainS3Error(thrown: unknown): Problem {
  if (thrown instanceof RingkeepError) return { code: thrown.code, reason: messageWithoutCode(thrown) };
  const error = thrown as SdkError;
  // The connection comes first, because it can also fail in the body of a response that has a status.
  const code = asIdentifier(error.code);
  if (code !== undefined) return explainConnection(code);
  if (error.name === 'TimeoutError')
    return { code: 'UNAVAILABLE', reason: 'the server did not answer in time' };
  const status = error.$metadata?.httpStatusCode;
  if (status !== undefined) return explainResponse(error, status);
  const reason = `the AWS SDK refused the request (${asIdentifier(error.name)}); check the AWS settings`;
  return { code: 'INVALID_ARGUMENT', reason };
}

function explainCredentials(error: SdkError): Problem {
  if (/^(ENOENT|EACCES|EISDIR)$/.test(error.code ?? ''))
    return { code: 'UNAUTHENTICATED', reason: `a file cannot be read (${error.code})` };
  if (error.code === undefined && error.$metadata === undefined && error.name !== 'TimeoutError')
    return { code: 'UNAUTHENTICATED', reason: 'check its settings, and log in again if it needs a login' };
  const { code, reason } = explainS3Error(error);
  return { code: code === 'UNAVAILABLE' ? code : 'UNAUTHENTICATED', reason };
}

/** Returns the error to throw when `source`, such as `the profile "ops"`, fails to provide credentials. */
export function credentialsError(source: string, thrown: unknown): RingkeepError {
  const { code, reason } = explainCredentials(thrown as SdkError);
  return new RingkeepError(code, `${source} provided no credentials: ${reason}`);
}
