// Package images is the node's image store: names, manifests, configs and layers, with the local operations of the
// docker CLI on them. Package transfer moves images in and out of it.
//
// A name refers to a target, which is the digest of a manifest or of a multi-platform index. An image is a target
// together with the one of its manifests that this node uses. An image's ID is the digest of its config.
//
// Every image that the store lists is complete: its manifest and config are verified, and all its layers are unpacked
// and synced. Names change in one atomic write, after everything that they refer to is stored. At worst, a crash leaves
// content that no image refers to, which the next garbage collection removes.
//
// The package does not depend on containers: [Config] has a function that returns the users of an image.
//
// The built-in image skep/hello (helloimage.go) is made from the running binary on first use. Its one layer has /skep, a
// copy of the binary that shares its blocks where the file system supports that. Its digest depends only on the binary.
package images
