/** Certificate hierarchies like those of companies, with intermediate CAs, which `ringkeep certs` does not create. */
import 'reflect-metadata';
import { KeyObject, webcrypto } from 'node:crypto';
import * as x509 from '@peculiar/x509';

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const DAY_MS = 24 * 3_600_000;

/** A certificate and its key, which signs further certificates if it belongs to a CA. */
export class TestCertificate {
  /** The certificate, in PEM. */
  readonly cert: string;
  /** The private key, in PEM. */
  readonly key: string;
  readonly #subject: string;
  readonly #signingKey: webcrypto.CryptoKey;

  private constructor(certificate: x509.X509Certificate, key: webcrypto.CryptoKey) {
    this.cert = `${certificate.toString('pem')}\n`;
    this.key = KeyObject.from(key).export({ type: 'pkcs8', format: 'pem' }) as string;
    this.#subject = certificate.subject;
    this.#signingKey = key;
  }

  static async #create(
    subject: string,
    extensions: x509.Extension[],
    days: number,
    issuer?: TestCertificate,
  ): Promise<TestCertificate> {
    const keys = await webcrypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify']);
    const certificate = await x509.X509CertificateGenerator.create({
      subject,
      extensions,
      issuer: issuer === undefined ? subject : issuer.#subject,
      notBefore: new Date(Date.now() - 30 * DAY_MS),
      notAfter: new Date(Date.now() + days * DAY_MS),
      publicKey: keys.publicKey,
      signingAlgorithm: ALGORITHM,
      signingKey: issuer === undefined ? keys.privateKey : issuer.#signingKey,
    });
    return new TestCertificate(certificate, keys.privateKey);
  }

  static root(name = 'root'): Promise<TestCertificate> {
    return TestCertificate.#create(`CN=${name}`, [new x509.BasicConstraintsExtension(true)], 3_650);
  }

  /** Creates a CA below this one. With negative `days`, it has expired. */
  intermediate(name: string, days = 1_000): Promise<TestCertificate> {
    return TestCertificate.#create(`CN=${name}`, [new x509.BasicConstraintsExtension(true)], days, this);
  }

  /** Creates a CA below this one that may issue certificates only for TLS servers. */
  serverOnlyIntermediate(name: string): Promise<TestCertificate> {
    const usages = new x509.ExtendedKeyUsageExtension([x509.ExtendedKeyUsage.serverAuth]);
    return TestCertificate.#create(
      `CN=${name}`,
      [new x509.BasicConstraintsExtension(true), usages],
      1_000,
      this,
    );
  }

  /** Creates the certificate of a process or user, for these IP addresses. With negative `days`, it has expired. */
  issue(role: string, name: string, days = 365, addresses = ['127.0.0.1']): Promise<TestCertificate> {
    const hosts = new x509.SubjectAlternativeNameExtension(addresses.map((value) => ({ type: 'ip', value })));
    return TestCertificate.#create(`OU=ringkeep-${role}, CN=${name}`, [hosts], days, this);
  }
}
