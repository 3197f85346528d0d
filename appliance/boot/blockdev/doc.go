// Package blockdev lists the machine's disks and partitions, and finds out what is on them,
// without udev.
//
// The part in ext4*.go creates ext4 file systems without mkfs.ext4. It writes a small file system from
// a template that mkfs.ext4 made, and the kernel enlarges it after it is mounted.
package blockdev
