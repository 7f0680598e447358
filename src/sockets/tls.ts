// The only user of node:tls. README.md lists what it corrects in each runtime.
import { Buffer } from "node:buffer";
import type { X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { isIP, type Server, type Socket } from "node:net";
import process from "node:process";
import { setImmediate } from "node:timers";
import tls, { type ConnectionOptions, type SecureContextOptions, type TLSSocket } from "node:tls";
import { RUNTIME_NAME } from "../runtime/runtime.ts";
import { certificatesIn, certificationPath, hasVersion3 } from "./certificates.ts";
import { addBackpressure, DeferredTlsSocket } from "./deno_tls.ts";
import { distrustReason, OLD_VERSION_REASON } from "./deno_trust.ts";
import { lookup } from "./lookups.ts";
import { connectWithNode, tcpOptions } from "./node.ts";
import type { DialedSocket, StreamSocket, TlsClientOptions, TlsMaterial } from "./types.ts";

const IS_DENO = RUNTIME_NAME === "deno";
const MIN_VERSION = "TLSv1.2";
/** The longest handshake message that Java accepts. Other libraries allow 64 to 256 kB. */
const HANDSHAKE_BYTES_MAX = 32 * 1024;

/** Where to connect with TLS. */
export interface TlsDial extends TlsClientOptions {
  readonly host: string;
  readonly port: number;
  /** Called with the SHA-256 fingerprint of the server's certificate, before any data. */
  readonly onCertificate?: (fingerprint: string) => void;
}

/** Opens a TLS connection. Writes wait until the server is verified; a failure is an `error`. */
export function connectTls(dial: TlsDial, keepAliveMs: number): DialedSocket {
  if (!IS_DENO) return handshake(dial).setNoDelay(true).setKeepAlive(true, keepAliveMs);
  const tcp = connectWithNode(dial.host, dial.port, keepAliveMs);
  return new DeferredTlsSocket(tcp, () => handshake(dial, tcp));
}

function handshake(dial: TlsDial, tcp?: Socket): TLSSocket {
  const { host, port, verifies = "name", servername = isIP(host) ? undefined : host } = dial;
  const ca = verifies === "nothing" ? undefined : dial.ca ?? defaultAuthorities();
  const options: ConnectionOptions = {
    ...contextOptions({ ...dial, ca }),
    ...(tcp === undefined ? { port, lookup } : { socket: tcp }),
    host,
    servername,
    rejectUnauthorized: verifies !== "nothing",
    checkServerIdentity(name, certificate) {
      const reason = IS_DENO && ca && distrustReason(socket, parsePem(ca), "serverAuth");
      if (reason) return new Error(reason);
      dial.onCertificate?.(certificate.fingerprint256);
      return verifies === "name" ? tls.checkServerIdentity(name, certificate) : undefined;
    },
  };
  const socket = tls.connect(options);
  return socket;
}

/** Receives a connection whose TLS handshake is complete. */
export type SecuredCallback = (socket: StreamSocket) => void;

/** What a TLS server does with its connections. */
export interface TlsServerOptions {
  readonly keepAliveMs: number;
  /** Whether a connection stays open for writes after the other side has ended its own. */
  readonly allowHalfOpen: boolean;
  /**
   * Called when a handshake begins. Returning undefined closes the connection. The caller must
   * enforce a timeout, because the option `handshakeTimeout` only reports an error, and not on
   * every runtime.
   */
  begin(socket: Socket): SecuredCallback | undefined;
  /** A handshake has failed, or the client is refused. Its connection is closed next. */
  failed(socket: StreamSocket, reason: string): void;
}

/** Sets up TLS on the connections that its `listener` accepts, and on those that it adopts. */
export class TlsServer {
  readonly #server: tls.Server;
  readonly #options: TlsServerOptions;
  #material: TlsMaterial;
  /**
   * The callback of each handshake in progress. The key is the addresses of both ends, because no
   * runtime exposes the TCP socket of a TLS socket.
   */
  readonly #handshakes = new Map<string, SecuredCallback>();

  constructor(material: TlsMaterial, options: TlsServerOptions) {
    this.#material = material;
    this.#options = options;
    this.#server = tls.createServer({
      ...tcpOptions(options.keepAliveMs),
      ...serverContext(material),
      // Deno 2.9.6 would hold a connection that closes amid its handshake until this timeout.
      handshakeTimeout: IS_DENO ? -1 : undefined,
      requestCert: material.authClients !== "no",
      // Deno 2.9.6 does not tell which certificate it has refused, so #refusalOf decides.
      rejectUnauthorized: material.authClients === "yes" && !IS_DENO,
    }, (socket) => this.#finish(socket));
    this.#server.on("connection", (socket: Socket) => this.#begin(socket));
    this.#server.on("tlsClientError", (error, socket) => {
      this.#fail(socket, socket.authorizationError ? verificationFailure(socket) : error.message);
    });
  }

  get listener(): Server {
    return this.#server;
  }

  /** New connections get this certificate, and are verified with these CAs. */
  renew(material: TlsMaterial): void {
    this.#server.setSecureContext(serverContext(material));
    this.#material = material;
  }

  /** Takes over a connection from another listener. Call it in the `data` event of `firstChunk`. */
  adopt(socket: Socket, firstChunk: Buffer): void {
    socket.pause().unshift(firstChunk);
    const wrap = (): boolean => !socket.destroyed && this.#server.emit("connection", socket);
    // Deno 2.9.6 keeps reading in this event loop iteration, and would pass the new bytes to TLS
    // before `firstChunk`.
    if (IS_DENO) setImmediate(wrap);
    else wrap();
  }

  #begin(socket: Socket): void {
    socket.on("error", () => {});
    const onSecured = this.#options.begin(socket);
    if (onSecured === undefined) return void socket.destroy();
    const handshakes = this.#handshakes;
    const key = connectionKey(socket);
    handshakes.set(key, onSecured);
    socket.on("close", () => handshakes.get(key) === onSecured && handshakes.delete(key));
  }

  #finish(socket: TLSSocket): void {
    const key = connectionKey(socket);
    const onSecured = this.#handshakes.get(key);
    this.#handshakes.delete(key);
    if (onSecured === undefined) return this.#fail(socket, "the connection is closed");
    const refusal = this.#refusalOf(socket);
    if (refusal !== undefined) return this.#fail(socket, refusal);
    // Set this only now. Otherwise a connection that ends during its handshake would stay open.
    socket.allowHalfOpen = this.#options.allowHalfOpen;
    if (IS_DENO) addBackpressure(socket);
    onSecured(socket.setNoDelay(true));
  }

  /** Why the client's certificate, or its absence, is refused; undefined if it is accepted. */
  #refusalOf(socket: TLSSocket): string | undefined {
    const { authClients, ca } = this.#material;
    if (authClients === "no") return undefined;
    if (!socket.authorized && Object.keys(socket.getPeerCertificate() ?? {}).length === 0) {
      return authClients === "yes" ? "the client has sent no certificate" : undefined;
    }
    const reason = IS_DENO ? distrustReason(socket, parsePem(ca!), "clientAuth") : undefined;
    return reason ?? (socket.authorized ? undefined : verificationFailure(socket));
  }

  #fail(socket: TLSSocket, reason: string): void {
    this.#options.failed(socket, reason);
    socket.on("error", () => {}).destroy();
  }
}

/** Throws if the runtime's TLS library does not take these files, or this policy. */
export function checkContext(options: TlsClientOptions): void {
  tls.createSecureContext(contextOptions(options));
}

/** The runtime's ciphers for TLS 1.2, as a list of OpenSSL. */
export function defaultCiphers(): string {
  return tls.DEFAULT_CIPHERS.replace(/TLS_\w+:/g, "");
}

/**
 * Returns why connections would fail with valid files on this runtime, and the remedy.
 * `isForPeers`: whether nodes verify each other with them.
 */
export function runtimeDefectOf(material: TlsMaterial, isForPeers: boolean): string | undefined {
  if (!IS_DENO) return undefined;
  const { cert, ca, authClients } = material;
  if (isForPeers && !hasVersion3(parsePem(cert)[0])) return `the certificate ${OLD_VERSION_REASON}`;
  if (ca === undefined || (authClients === "no" && !isForPeers)) return undefined;
  const bytes = [cert, ca].flatMap(parsePem).reduce((sum, { raw }) => sum + raw.length, 0);
  if (bytes <= HANDSHAKE_BYTES_MAX) return undefined;
  return `Deno sends all ${parsePem(ca).length} certificates of --tls-ca-cert-file in each ` +
    "handshake, which clients refuse as too long: keep only the CAs of your clients and nodes";
}

function contextOptions({ cert, key, ca, policy }: TlsClientOptions): SecureContextOptions {
  return { cert, key, ca, minVersion: MIN_VERSION, ...policy };
}

function serverContext(material: TlsMaterial): SecureContextOptions {
  const { cert, ca, authClients } = material;
  if (!IS_DENO || ca === undefined || authClients !== "no") return contextOptions(material);
  // Deno 2.9.6 appends all CAs to the chain. Other runtimes append the missing issuers.
  const issuers = certificationPath(parsePem(cert).at(-1)!, parsePem(ca), Date.now()).slice(1);
  return { ...contextOptions(material), ca: issuers.map(String) };
}

const parsedFiles = new WeakMap<Buffer, readonly X509Certificate[]>();

function parsePem(pem: Buffer): readonly X509Certificate[] {
  if (!parsedFiles.has(pem)) parsedFiles.set(pem, certificatesIn(pem));
  return parsedFiles.get(pem)!;
}

let defaultAuthoritiesPem: Buffer | undefined;

/** The system's CAs, and those that the runtime trusts by itself: Mozilla's, and added ones. */
function defaultAuthorities(): Buffer {
  if (defaultAuthoritiesPem !== undefined) return defaultAuthoritiesPem;
  // Node.js has getCACertificates from 22.15 on.
  const all = tls.getCACertificates === undefined
    ? [...tls.rootCertificates]
    : [...tls.getCACertificates("default"), ...tls.getCACertificates("system")];
  if (IS_DENO && process.env.DENO_CERT) all.push(readFileSync(process.env.DENO_CERT, "latin1"));
  const distinct = new Map(all.map((pem) => [pem.replace(/\s/g, ""), pem]));
  defaultAuthoritiesPem = Buffer.from([...distinct.values()].join("\n"), "latin1");
  return defaultAuthoritiesPem;
}

function verificationFailure({ authorizationError }: TLSSocket): string {
  return `the certificate cannot be verified: ${authorizationError}`;
}

function connectionKey({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
