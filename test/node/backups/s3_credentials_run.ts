// Prints the credentials for the environment in its argument, on any runtime.
import process from "node:process";
import { loadCredentials } from "../../../src/node/backups/s3_credentials.ts";

for (const name in process.env) if (name.startsWith("AWS_")) delete process.env[name];
Object.assign(process.env, JSON.parse(process.argv[2]));
console.log(JSON.stringify(await loadCredentials("us-east-1")));
