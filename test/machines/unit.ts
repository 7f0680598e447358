// A small guest with the systemd unit.
import { join } from "node:path";
import { ROOT } from "../system/harness.ts";
import { Guest } from "./guest.ts";
import { executable } from "./steps.ts";

export const MEMORY_MB = 256;

/** Starts a guest, and installs the unit with the commands of docs/deploy.md. `data` is a data directory. */
export async function guestWithUnit(
  settings: readonly string[] = [],
  data?: string,
): Promise<Guest> {
  const files = { balsa: executable("x64"), deploy: join(ROOT, "deploy"), ...data && { data } };
  const guest = await Guest.start({ memoryMb: MEMORY_MB, files });
  await guest.sh(`cd /media
    install balsa /usr/local/bin/balsa
    install -D -m 600 /dev/null /etc/balsa/balsa.env
    install -m 644 deploy/systemd/balsa.service /etc/systemd/system/`);
  if (data !== undefined) {
    await guest.sh(`mount -o remount,rw /media
      install -d -m 700 /var/lib/private /var/lib/private/balsa
      mount --bind /media/data /var/lib/private/balsa`);
  }
  await configure(guest, settings);
  await guest.sh("systemctl enable --now balsa");
  return guest;
}

/** Replaces the unit's settings, which are variables without the prefix BALSA_. */
export async function configure(guest: Guest, settings: readonly string[]): Promise<void> {
  const text = settings.map((setting) => `BALSA_${setting}\n`).join("");
  await guest.sh("cat >/etc/balsa/balsa.env; sync", text);
}

/** The settings that admit the host. The guest has no other neighbour. */
export const OPEN_TO_HOST = ["HOST=0.0.0.0", "INSECURE=true"];
