import { utf8Encode } from "../../base/bytes.ts";
import { type Entropy, randomHex } from "../../base/entropy.ts";
import { loadedCatalog } from "../../commands/acl/catalog.ts";
import { denialOf, isUnrestricted, mayRunOnAllKeys } from "../../commands/acl/check.ts";
import { defaultUser } from "../../commands/acl/user.ts";
import type { RunnableCommand } from "../../commands/command.ts";
import { resolve } from "../../commands/table.ts";
import { DEFAULT_USER_NAME } from "../../constants.ts";
import type { ServeConfig } from "../../server/config.ts";
import type { PeerMessages } from "../../server/peer_link.ts";
import type { Disk } from "../../storage/disk_interface.ts";
import { hashPassword, type User } from "../../storage/metadata/users.ts";
import { RecordFile } from "../../storage/record_file.ts";
import type { PeerIdentity, Purpose } from "../../transport/handshake.ts";

const KEYS_FILE: RecordFile<readonly string[]> = new RecordFile("keys.json");
/** A cluster has several keys only if several members have made one at the same time. */
const KEYS_MAX = 8;
const KEY_BYTES = 32;
/** The secret that every program knows. */
const NO_SECRET = "";

export interface PeerSecretsOptions {
  readonly config: ServeConfig;
  readonly disk: Disk;
  readonly directory: string;
  /** The cluster's users; undefined while they are unknown. */
  readonly users?: () => readonly User[] | undefined;
  /** Whether a peer may be a node of 0.9.0 that belongs to this cluster, or to another shard. */
  readonly mayBeOld: (remote?: PeerIdentity, purpose?: Purpose) => boolean;
}

/**
 * The secrets of the handshake. With --cluster-secret, that is the only one. Without it, the peer
 * port listens on loopback, and must not be an easier way in than the client ports:
 *
 * - Members prove a random key, which they share among themselves. So they stay connected when
 *   passwords change, or when clients begin to need one.
 * - Other nodes prove the password of an administrator, or the token.
 * - A node needs no proof only if a local client needs no credential to be an administrator.
 *
 * These keys and passwords are the _implied_ secrets.
 */
export class PeerSecrets {
  readonly #options: PeerSecretsOptions;
  #keys: readonly string[];

  constructor(options: PeerSecretsOptions) {
    this.#options = options;
    this.#keys = (this.#usesImpliedSecrets && KEYS_FILE.read(options.disk, options.directory)) ||
      [];
  }

  get #usesImpliedSecrets(): boolean {
    return this.#options.config.clusterSecrets.includes(NO_SECRET);
  }

  /** The secrets that this node tries, in order, when it dials. */
  secretsToOffer(): readonly string[] {
    const { config, mayBeOld } = this.#options;
    // The startup password may be newer than the users of a node that has been down.
    return this.#secrets(mayBeOld(), config.password === "" ? [] : [hashOf(config.password)]);
  }

  /** The secrets of which a node that dials must prove one. */
  acceptedSecrets(remote: PeerIdentity, purpose: Purpose): readonly string[] {
    return this.#secrets(this.#options.mayBeOld(remote, purpose), []);
  }

  /** Exchanges the keys with each member that connects. `guard` runs a write. */
  exchangeKeys(
    peers: Pick<PeerMessages, "on" | "watch" | "send" | "broadcast">,
    { entropy, nodeId, guard }: {
      readonly entropy: Entropy;
      readonly nodeId: () => number;
      readonly guard: (write: () => void) => void;
    },
  ): void {
    if (!this.#usesImpliedSecrets) return;
    const { disk, directory } = this.#options;
    const add = (keys: readonly string[]): void => {
      const all = [...new Set([...this.#keys, ...keys])].sort().slice(0, KEYS_MAX);
      const hasChanged = all.join() !== this.#keys.join();
      this.#keys = all;
      // Write unchanged keys too, because the disk may have been full the last time.
      guard(() => KEYS_FILE.write(disk, directory, all));
      if (hasChanged) peers.broadcast(["keys", ...all]);
    };
    peers.on("keys", (_from, [, ...keys]) => add(keys));
    peers.watch({
      connected: (peer) => {
        // If there is no key yet, the node with the lower id makes one.
        if (this.#keys.length > 0) peers.send(peer.nodeId, ["keys", ...this.#keys]);
        else if (nodeId() < peer.nodeId) add([randomHex(entropy, KEY_BYTES)]);
      },
      disconnected: () => {},
    });
  }

  #secrets(mayBeOld: boolean, moreHashes: readonly string[]): readonly string[] {
    const { config } = this.#options;
    if (!this.#usesImpliedSecrets) return config.clusterSecrets;
    const { token, password, port, tls } = config;
    const administrators = (this.#options.users?.() ?? startupUsers(config)).filter(mayAddNodes);
    const hasToken = token !== "" && token !== password;
    // Whether a peer could connect as a client: some port needs no client certificate.
    const hasOpenPort = port !== "off" ||
      (tls !== undefined && tls.port !== "off" && tls.authClients !== "yes") ||
      // Or every peer has a certificate anyway.
      tls?.peers === "required";
    const isOpen = hasOpenPort && !hasToken && administrators.some(({ noPass }) => noPass);
    const hashes = [
      ...administrators.flatMap(({ passwords }) => passwords),
      ...hasToken ? [hashOf(token)] : [],
      ...moreHashes,
    ];
    const implied = [
      // This comes first, because a node of 0.9.0 logs a warning for each wrong secret.
      ...isOpen || mayBeOld ? [NO_SECRET] : [],
      ...this.#keys,
      ...hashes.map((hash) => `password ${hash}`),
    ];
    // The implied secrets take the place of NO_SECRET, which is empty.
    return [...new Set(config.clusterSecrets.flatMap((each) => each || implied))];
  }
}

/** Whether the node of a data directory has received the key of its cluster. */
export function hasKeys(disk: Disk, directory: string): boolean {
  return KEYS_FILE.read(disk, directory) !== undefined;
}

function hashOf(password: string): string {
  return hashPassword(utf8Encode(password));
}

/** The users of the node's own settings. */
function startupUsers({ password, declaredUsers }: ServeConfig): readonly User[] {
  const users = new Map([[DEFAULT_USER_NAME, defaultUser(utf8Encode(password))]]);
  return [...new Map([...users, ...declaredUsers?.users ?? []]).values()];
}

/** Whether a user may add a node and read all keys, and so gains nothing by joining. */
function mayAddNodes(user: User): boolean {
  if (!user.isOn) return false;
  if (isUnrestricted(user)) return true;
  const catalog = loadedCatalog();
  if (catalog === undefined) return false;
  const add = ["raft.node", "add", "0", ""];
  const scan = ["scan", "0"];
  const addCommand = resolve(add) as RunnableCommand;
  return denialOf(catalog, user, addCommand, add, /* db */ 0, /* databases */ 1) === undefined &&
    mayRunOnAllKeys(catalog, user, resolve(scan) as RunnableCommand, scan, /* db */ 0);
}
