// Package cli is the command line: docker's own commands under the name of skep,
// and a few more (boot, credentials, hello, os, status, config check). Without a
// host or context they connect to the node on this machine.
//
// Docker's commands have docker's flags, output and exit codes. Help texts name
// skep. The environment variables and the configuration directory are docker's, so
// that credentials and contexts are shared.
//
// The package links all of docker/cli, so only main may import it.
//
// The part in audit*.go has the commands about who did what, and who no longer may: skep audit, and
// skep credentials ls and revoke.
//
// The part in notify*.go has skep notify, which manages the addresses that get the swarm's problems.
// No error repeats an argument that may be a URL or a header.
package cli
