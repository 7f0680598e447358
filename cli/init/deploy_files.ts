import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** The files of `deploy/` that `balsa init` copies, by their names. The chart uses the last two. */
const PATHS = {
  "install.sh": "systemd/install.sh",
  "balsa.service": "systemd/balsa.service",
  "balsa-proxy.service": "systemd/balsa-proxy.service",
  "alerts.yaml": "helm/balsa/files/alerts.yaml",
  "dashboard.json": "helm/balsa/files/dashboard.json",
} as const;

export type DeployFiles = Readonly<Record<keyof typeof PATHS, string>>;

/** The build defines this constant, because an executable has no files beside it. */
declare const BALSA_DEPLOY_FILES: DeployFiles | undefined;

/** The contents of the files, with the line ends that Linux needs. */
export function deployFiles(): DeployFiles {
  if (typeof BALSA_DEPLOY_FILES !== "undefined") return BALSA_DEPLOY_FILES;
  const read = (path: string) =>
    readFileSync(fileURLToPath(import.meta.resolve(`../../deploy/${path}`)), "utf8").replaceAll(
      "\r\n",
      "\n",
    );
  const entries = Object.entries(PATHS).map(([name, path]) => [name, read(path)]);
  return Object.fromEntries(entries);
}
