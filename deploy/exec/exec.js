#!/usr/bin/env node
// The long-running scripts begin with `exec`, because npm sends its signals to their shell, and
// dash would not pass them on. A POSIX shell has that command built in; the others run this file.
import process from "node:process";
import { runChild } from "./run_child.js";

runChild(process.argv[2], process.argv.slice(3));
