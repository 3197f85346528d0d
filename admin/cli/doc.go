// Package cli is the command line: docker's own commands under the name of skep, and Skep's additions, such as credentials,
// status and backup. Without a host or context they connect to the node on this machine.
//
// Docker's commands keep docker's flags, output and exit codes, but their help texts name skep. The environment variables and
// the configuration directory are docker's, so that credentials and contexts are shared.
//
// The files audit*.go have skep audit, and skep credentials ls and revoke; invite*.go and wayin.go have skep credentials add.
// notify*.go have skep notify, which manages the webhooks that receive the swarm's alerts. Its errors never repeat an
// argument, which may be a URL or a header with a secret.
//
// The package links all of docker/cli, so only main may import it.
package cli
