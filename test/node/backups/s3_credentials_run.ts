// Prints the credentials for the environment in its argument, on any runtime.
import process from "node:process";
import { loadCredentials } from "../../../src/node/backups/s3_credentials.ts";

console.log(JSON.stringify(await loadCredentials(JSON.parse(process.argv[2]), "us-east-1")));
