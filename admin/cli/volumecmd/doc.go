// Package volumecmd adds the commands for swarm volumes to Docker's "volume" commands ([Extend]). A swarm volume has
// its data on one node, its home node, and may have copies on other nodes and backups outside the swarm.
//
// A command asks a manager to change the volume's record in the store, and then polls that record until the change
// has been carried out. The operation continues if the command is interrupted.
//
// The files swarmrestore*.go and restoreall.go finish the command skep restore. They wait for the restored swarm,
// restore its volumes, and list what came back and what did not.
//
// The files swarmbackup*.go have the commands below "swarm backup", which manage the scheduled backups of the
// swarm's own state.
package volumecmd
