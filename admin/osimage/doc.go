// Package osimage has the formats that the OS image shares with the command line: signed updates, the
// files on an ISO, and the machine's logs.
//
// The part in update*.go reads and writes updates of the OS image. A bundle is a tar archive of a
// kernel, an initramfs, a manifest with their hashes, and the manifest's signature in minisign's
// format.
//
// If [UnpackUpdate] returns no error, the update is complete and signed by one of the given keys.
// After an error the files in its directory are of no use.
//
// The file isofiles.go is the format in which the ISO carries a node file and the files beside it.
//
// They are an uncompressed tar archive directly behind the ISO 9660 volume, padded
// with zeros to whole sectors. An ISO without files has zeros or nothing there.
// The volume itself is never changed.
//
// The part in logs*.go keeps the logs of a machine with the OS image: the node's output, and reports
// of crashes of the node and the kernel. The first process writes them, and the node reads them.
package osimage
