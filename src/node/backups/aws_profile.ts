import { homedir } from "node:os";
import { join } from "node:path";
import { readTextFile } from "../../runtime/text_file.ts";

export type Environment = Readonly<Record<string, string | undefined>>;

/** A profile in AWS's shared files. */
export interface AwsProfile {
  readonly name: string;
  /** The path of the credentials file, whose settings override those of the configuration file. */
  readonly path: string;
  readonly settings: ReadonlyMap<string, string>;
}

/** Reads the profile `AWS_PROFILE`. A missing file has no settings; other errors are thrown. */
export function awsProfile(environment: Environment): AwsProfile {
  const name = environment.AWS_PROFILE || "default";
  const path = environment.AWS_SHARED_CREDENTIALS_FILE || join(homedir(), ".aws", "credentials");
  const config = environment.AWS_CONFIG_FILE || join(homedir(), ".aws", "config");
  const settings = new Map([...section(config, name), ...section(path, name)]);
  return { name, path, settings };
}

function section(path: string, profile: string): ReadonlyMap<string, string> {
  const values = new Map<string, string>();
  let text: string;
  try {
    text = readTextFile(path);
  } catch (error) {
    // A service often runs without access to a home directory.
    const { code = "", message } = error as NodeJS.ErrnoException;
    if (["ENOENT", "ENOTDIR", "EACCES"].includes(code)) return values;
    throw new Error(`cannot read ${path}: ${message}`);
  }
  let isOurs = false;
  for (const line of text.split("\n").map((each) => each.trim())) {
    const header = /^\[\s*(?:profile\s+)?(.*?)\s*\]/.exec(line);
    if (header !== null) isOurs = header[1] === profile;
    const setting = /^([a-z_]+)\s*=\s*(.*)$/i.exec(line);
    if (isOurs && setting !== null) values.set(setting[1].toLowerCase(), setting[2]);
  }
  return values;
}
