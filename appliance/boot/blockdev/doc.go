// Package blockdev lists the machine's disks and partitions, finds out what is on them, and formats them. The OS
// image has neither udev nor mkfs.ext4, so the package does their work itself.
//
// The files ext4*.go create ext4 file systems. They write a small file system from a template that mkfs.ext4 made,
// and the kernel enlarges it after it is mounted.
package blockdev
