// Package runspec makes the OCI specification of a container from a client's request.
//
// It is pure: it reads no file and makes no system call. [Machine] describes the node, and
// [Paths] has the files and devices that were prepared for the container.
//
// Defaults (capabilities, seccomp profile, masked paths, mounts) are Docker's, with these exceptions: only system calls
// of the native architecture are allowed, and not socketcall, so that AF_VSOCK and AF_ALG are really closed. [Check]
// rejects the options that this node does not support, and names them in the error.
package runspec
