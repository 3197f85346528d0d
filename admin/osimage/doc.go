// Package osimage has the file formats of Skep's OS image, the minimal Linux that boots straight into a node. The
// image and the command line both use them. There are three:
//
// Updates (update*.go). An update is a tar archive of a kernel, an initramfs, a manifest with their hashes, and the
// manifest's signature in minisign's format. If [UnpackUpdate] returns no error, the update is complete and signed by
// one of the given keys. After an error, the files in its directory must not be used.
//
// Files on an ISO (isofiles.go). The ISO can carry a node file, which is the node's configuration, and the files that
// it refers to. They are an uncompressed tar archive directly after the ISO 9660 volume, padded with zeros to whole
// sectors, so the volume itself never changes. An ISO without files has zeros or nothing there.
//
// Logs (logs*.go). The machine keeps the node's output, and reports of crashes of the node and the kernel. Its init
// process writes them, and the node reads them.
package osimage
