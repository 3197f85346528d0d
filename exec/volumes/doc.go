// Package volumes keeps the node's local volumes. Each has a directory with its data and a file with its labels and
// options. They have the driver "local", or "skep" if the node is the home node of a swarm volume.
//
// It does not remove a volume that a container uses. It never deletes files of something that
// is mounted in the directory, nor files that somebody put there outside of a volume's data.
//
// A volume whose options name a file system (NFS, another directory, memory) has an empty
// directory here. [Store.Mount] turns its options into the arguments of mount(2), with the
// server's address looked up for each start. The creator of a container (exec/reexec) mounts
// it, in a mount namespace that only the container has. Mounts of a disk or a server all show
// the same files. A second mount of a file system in memory would be another one, so the
// creator copies the mount of a container that has it, and starts with such a volume come one
// after the other. As in Docker, its files are gone after the last container.
//
// On a home node, a volume's metadata has its ID and epoch, and says whether it is closed, which means that it may not
// be mounted. Copies, unpacked backups and mirrors are in .swarm/ID. Code that mounts a volume starts a [Visit] first,
// under the same lock as every change of role, so a closed volume is never mounted.
package volumes
