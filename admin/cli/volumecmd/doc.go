// Package volumecmd adds the commands for the swarm's volumes to Docker's "volume" commands.
//
// A command asks a manager to change a volume's record, and then watches the record. The swarm
// carries on if the command is interrupted.
//
// The part in swarmrestore*.go finishes the command skep restore. It waits for the restored swarm,
// restores its volumes, and lists what came back and what did not.
//
// The part in swarmbackup*.go has the commands below "swarm backup", which manage the backups of the
// swarm's state in backup targets.
package volumecmd
